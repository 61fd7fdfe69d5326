// Package masterlist reads lists of masters as people write them, and returns their URLs.
//
// It never skips a text that may be a master, because clients with different masters do not exclude each other. Errors name a position and a
// cause. They do not quote the text, because any part of it may belong to a password.
package masterlist

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
)

// ParseValue parses the value of a variable or flag. Every comma separates masters.
func ParseValue(value string) ([]string, error) {
	var entries []string
	for _, line := range lines(value) {
		for part := range strings.SplitSeq(line, ",") {
			entries = append(entries, split(part)...)
		}
	}
	urls, err := toURLs(entries)
	if err != nil && commaInPassword.MatchString(value) {
		err = fmt.Errorf("%w; write %%2C for a comma in a password", err)
	}
	return urls, err
}

// ParseLine parses one line. A comma separates only if a master follows it, so a password may contain one.
func ParseLine(line string) ([]string, error) { return toURLs(split(strings.Join(lines(line), " "))) }

// ParseFile parses each line of a text like ParseLine.
func ParseFile(text string) (urls []string, err error) {
	for i, line := range lines(text) {
		more, err := toURLs(split(line))
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
		urls = append(urls, more...)
	}
	return urls, nil
}

const quotes = "\"'`“”„‘’"

var (
	lineEnd = regexp.MustCompile(`\r*\n|\r`)
	// A # in a word with an @ may be part of a password.
	comment = regexp.MustCompile(`^(#|// ).*|[\s,;"](#[^\s@]*|//)(\s.*)?$`)
	// The mark of a YAML document, or the start of a line of a YAML list or an environment file.
	prefix = regexp.MustCompile(`^(---$|\.\.\.$|[-*]\s+|(export\s+)?REDLOCK_(MASTERS|NODES)=)`)
	// The [ of an array, but not that of an IPv6 address.
	arrayStart      = regexp.MustCompile(`^\[([^:]*$|[\s` + quotes + `]|\w+://|[\w.-]+:\d+[,\s\]])`)
	commaInPassword = regexp.MustCompile(`://[^/@]*,[^/@]*@`)
	restOfPassword  = regexp.MustCompile(`^[^/\s]*@`)
	word            = regexp.MustCompile(`[^\s,;]+`)
)

// lines returns the lines of a text, without comments and without the syntax of lists.
func lines(text string) []string {
	all := lineEnd.Split(strings.Map(visible, text), -1)
	for i, line := range all {
		line = comment.ReplaceAllString(strings.TrimSpace(line), "")
		line = prefix.ReplaceAllString(strings.TrimSpace(line), "")
		if arrayStart.MatchString(line) {
			line = line[1:]
		}
		if strings.Count(line, "]") > strings.Count(line, "[") {
			line = strings.TrimSuffix(line, "]")
		}
		all[i] = line
	}
	return all
}

// visible replaces the invisible characters that come with text from a web page or a document.
func visible(r rune) rune {
	switch {
	case unicode.Is(unicode.Cf, r):
		return -1
	case unicode.Is(unicode.Zs, r):
		return ' '
	}
	return r
}

// split cuts a line before each word that begins a master. Other words may be part of a password or of the path of a socket.
func split(line string) (entries []string) {
	add := func(entry string) {
		if entry = strings.Trim(entry, quotes+",; \t"); entry != "" {
			entries = append(entries, entry)
		}
	}
	start := 0
	for _, at := range word.FindAllStringIndex(line, -1) {
		if before := strings.TrimSpace(line[:at[0]]); strings.HasSuffix(before, "://") || strings.HasSuffix(before, "@") {
			continue // a URL without its host would mean localhost
		}
		w := strings.Trim(line[at[0]:at[1]], quotes)
		if strings.Contains(w, "://") || address.MatchString(w) && !restOfPassword.MatchString(line[at[0]:]) {
			add(line[start:at[0]])
			start = at[0]
		}
	}
	add(line[start:])
	return entries
}
