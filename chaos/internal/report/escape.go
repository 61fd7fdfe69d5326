package report

import (
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"unicode"

	"github.com/quorumlock/quorumlock/chaos/internal/english"
)

// Any string in the results may come from an untrusted source: a lock program, a server or a file.
// This file escapes strings for terminals and Markdown; html/template does so for the HTML report.

// Printable returns text with U+FFFD in place of any character that could control a terminal or
// reorder its output. Newlines and tabs are preserved.
func Printable(text string) string {
	return strings.Map(func(r rune) rune {
		if r != '\n' && r != '\t' && unicode.In(r, unicode.Cc, unicode.Bidi_Control) {
			return unicode.ReplacementChar
		}
		return r
	}, text)
}

func oneLine(text string) string { return english.Sentences(Printable(text)) }

// markup matches inline markup, the start of a link, and the start of a list.
var markup = regexp.MustCompile("[\\\\`*_~<>&\\[\\]#$]|://|(?i:www)\\.|^[-+=]|^[0-9]+[.)] ")

// escapeMarkdown returns Markdown that renders text literally. It uses character references, which
// have the added benefit that they cannot close a code span.
func escapeMarkdown(text string) string {
	return escapePipes(markup.ReplaceAllStringFunc(oneLine(text), func(match string) string {
		return fmt.Sprintf("&#%d;%s", match[0], match[1:])
	}))
}

// escapePipes escapes a string so that it stays within one table cell. It is idempotent.
var escapePipes = strings.NewReplacer(`\|`, `\|`, "|", `\|`, "\n", " ").Replace

// codeSpan formats command as a Markdown code span.
func codeSpan(command string) string {
	fence := "`"
	for strings.Contains(command, fence) {
		fence += "`"
	}
	padding := textIf(len(fence) > 1, " ")
	return fence + padding + escapePipes(oneLine(command)) + padding + fence
}

// escaped returns a copy of r with every string escaped, so that no output format can overlook one.
// It skips fields tagged `show:"code"`, which are meant for codeSpan. It does not reach into
// unexported fields, maps, arrays or interfaces.
func (r Results) escaped(escape func(string) string) Results {
	escapeValue(reflect.ValueOf(&r).Elem(), escape)
	return r
}

// escapeValue recursively escapes the strings in v. It copies slices and pointer targets first, so
// the original results are not modified.
func escapeValue(v reflect.Value, escape func(string) string) {
	if !v.CanSet() || v.IsZero() {
		return
	}
	switch v.Kind() {
	case reflect.String:
		v.SetString(escape(v.String()))
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).Tag.Get("show") != "code" {
				escapeValue(v.Field(i), escape)
			}
		}
	case reflect.Slice:
		v.Set(reflect.AppendSlice(reflect.Zero(v.Type()), v))
		for i := range v.Len() {
			escapeValue(v.Index(i), escape)
		}
	case reflect.Pointer:
		clone := reflect.New(v.Type().Elem())
		clone.Elem().Set(v.Elem())
		v.Set(clone)
		escapeValue(v.Elem(), escape)
	}
}
