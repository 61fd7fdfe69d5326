package transport

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// ruleEscaper turns a key into the pattern of an ACL rule. It escapes the characters that are
// special in a pattern. It puts a wildcard in place of a space, which a rule cannot contain, and in
// place of a single quote, which would end the quoting for the shell.
var ruleEscaper = strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`, " ", "?", "'", "?")

// KeyRules returns the ACL rules that allow these keys, quoted for a shell.
func KeyRules(keys ...string) string {
	var rules []string
	for _, key := range keys {
		rules = append(rules, "'~"+withoutUnprintable(ruleEscaper.Replace(key))+"'")
	}
	return strings.Join(rules, " ")
}

// withoutUnprintable puts a wildcard in place of each byte that an operator could not copy from a
// terminal.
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
