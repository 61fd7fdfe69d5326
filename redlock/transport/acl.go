package transport

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// An ACL rule is a pattern, and cannot contain a space.
var ruleEscaper = strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`, " ", "?", "'", "?")

// KeyRules returns the ACL rules that allow these keys, quoted for a shell.
func KeyRules(keys ...string) string {
	var rules []string
	for _, key := range keys {
		rules = append(rules, "'~"+withoutUnprintable(ruleEscaper.Replace(key))+"'")
	}
	return strings.Join(rules, " ")
}

// withoutUnprintable puts a wildcard in place of each byte that an operator could not copy from a terminal.
func withoutUnprintable(pattern string) string {
	var b strings.Builder
	for pattern != "" {
		r, size := utf8.DecodeRuneInString(pattern)
		if r != utf8.RuneError && unicode.IsPrint(r) {
			b.WriteRune(r)
		} else {
			b.WriteString(strings.Repeat("?", size))
		}
		pattern = pattern[size:]
	}
	return b.String()
}
