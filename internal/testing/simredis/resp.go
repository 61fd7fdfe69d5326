package simredis

import (
	"bytes"
	"fmt"
	"strconv"
)

// A reply is nil, an int64, a string, an error, a list ([]any), or one of these types.
type (
	status string
	pairs  []any // alternating names and values
	push   []any
)

// parseCommand parses the first command in data. It returns nil if the command is incomplete.
func parseCommand(data []byte) (words []string, rest []byte) {
	count, data, ok := parseLength(data)
	if !ok {
		return nil, nil
	}
	words = make([]string, count)
	for i := range words {
		var length int
		if length, data, ok = parseLength(data); !ok || len(data) < length+2 {
			return nil, nil
		}
		words[i], data = string(data[:length]), data[length+2:]
	}
	return words, data
}

// parseLength parses a header line such as "*3" or "$5". ok is false if the line is incomplete.
func parseLength(data []byte) (length int, rest []byte, ok bool) {
	line, rest, ok := bytes.Cut(data, []byte("\r\n"))
	if ok {
		length, _ = strconv.Atoi(string(line[1:]))
	}
	return length, rest, ok
}

// appendReply appends the RESP2 or RESP3 encoding of value to b.
func appendReply(b []byte, value any, resp3 bool) []byte {
	list := func(kind byte, length int, items []any) []byte {
		if !resp3 {
			kind, length = '*', len(items)
		}
		b = fmt.Appendf(b, "%c%d\r\n", kind, length)
		for _, item := range items {
			b = appendReply(b, item, resp3)
		}
		return b
	}
	switch v := value.(type) {
	case int64:
		return fmt.Appendf(b, ":%d\r\n", v)
	case string:
		return fmt.Appendf(b, "$%d\r\n%s\r\n", len(v), v)
	case status:
		return fmt.Appendf(b, "+%s\r\n", v)
	case error:
		return fmt.Appendf(b, "-%s\r\n", bytes.ReplaceAll([]byte(v.Error()), []byte("\n"), []byte(" ")))
	case []any:
		return list('*', len(v), v)
	case push:
		return list('>', len(v), v)
	case pairs:
		return list('%', len(v)/2, v)
	}
	if resp3 {
		return append(b, "_\r\n"...)
	}
	return append(b, "$-1\r\n"...)
}
