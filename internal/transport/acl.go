package transport

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// ruleEscaper converts a key to an ACL key pattern by escaping glob metacharacters. It substitutes
// wildcards for spaces, which rules cannot contain, and for single quotes, which would break the
// shell quoting.
var ruleEscaper = strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`, " ", "?", "'", "?")

// KeyRules returns shell-quoted ACL rules that grant access to the given keys.
func KeyRules(keys ...string) string {
	var rules []string
	for _, key := range keys {
		rules = append(rules, "'~"+maskUnprintable(ruleEscaper.Replace(key))+"'")
	}
	return strings.Join(rules, " ")
}

// maskUnprintable substitutes a wildcard for each byte that an operator could not copy from a
// terminal.
func maskUnprintable(pattern string) string {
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
