package filter

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
)

// maxLength limits both the number of words in a command and the size of each word in bytes.
const maxLength = 16 << 20

var errProtocol = errors.New("not a valid Redis protocol command")

// readCommand reads one command and returns its words. An empty line yields no words.
func readCommand(in *bufio.Reader) (command []string, err error) {
	first, err := in.Peek(1)
	if err != nil {
		return nil, err
	}
	if first[0] != '*' {
		return readInline(in)
	}
	words, err := readLength(in, '*')
	if err != nil {
		return nil, err
	}
	for range words {
		length, err := readLength(in, '$')
		if err != nil {
			return nil, err
		}
		word := make([]byte, length+len("\r\n"))
		if _, err := io.ReadFull(in, word); err != nil {
			return nil, err
		}
		command = append(command, string(word[:length]))
	}
	return command, nil
}

func readLength(in *bufio.Reader, prefix byte) (int, error) {
	line, err := in.ReadSlice('\n')
	if err != nil {
		return 0, err
	}
	n, err := strconv.Atoi(strings.TrimSpace(string(line[1:])))
	if line[0] != prefix || err != nil || n < 0 || n > maxLength {
		return 0, errProtocol
	}
	return n, nil
}

// inlineWord matches a double-quoted, single-quoted or bare word, with one group for each form.
var inlineWord = regexp.MustCompile(`("(?:\\.|[^"\\])*")|'([^']*)'|(\S+)`)

// readInline reads an inline command: a single line of text, such as a shell script would send.
func readInline(in *bufio.Reader) (command []string, err error) {
	line, err := in.ReadSlice('\n')
	if err != nil {
		return nil, err
	}
	for _, match := range inlineWord.FindAllStringSubmatch(string(line), -1) {
		escaped, word := match[1], match[2]+match[3]
		if escaped != "" {
			if word, err = strconv.Unquote(escaped); err != nil {
				return nil, errProtocol
			}
		}
		command = append(command, word)
	}
	return command, nil
}

// encode encodes command as a RESP array of bulk strings.
func encode(command []string) []byte {
	text := fmt.Appendf(nil, "*%d\r\n", len(command))
	for _, word := range command {
		text = fmt.Appendf(text, "$%d\r\n%s\r\n", len(word), word)
	}
	return text
}
