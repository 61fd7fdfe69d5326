package report

import (
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"unicode"
)

// Any text in the results may come from outside: from a lock program, a server, or a file. The page has html/template to escape it.

// Printable replaces the characters that could control a terminal or reorder its text. It keeps line breaks and tabs.
func Printable(text string) string {
	return strings.Map(func(r rune) rune {
		if r != '\n' && r != '\t' && unicode.In(r, unicode.Cc, unicode.Bidi_Control) {
			return unicode.ReplacementChar
		}
		return r
	}, text)
}

func oneLine(text string) string { return sentences(Printable(text)) }

// markup matches inline markup, the start of a link, and the start of a list.
var markup = regexp.MustCompile("[\\\\`*_~<>&\\[\\]#$]|://|(?i:www)\\.|^[-+=]|^[0-9]+[.)] ")

// escapeMarkdown returns Markdown that shows the text as it is. It uses character references, which also cannot end a code span.
func escapeMarkdown(text string) string {
	return escapePipes(markup.ReplaceAllStringFunc(oneLine(text), func(match string) string {
		return fmt.Sprintf("&#%d;%s", match[0], match[1:])
	}))
}

// escapePipes keeps a text inside one cell of a table. A second call changes nothing.
var escapePipes = strings.NewReplacer(`\|`, `\|`, "|", `\|`, "\n", " ").Replace

// codeSpan formats a command.
func codeSpan(command string) string {
	fence := "`"
	for strings.Contains(command, fence) {
		fence += "`"
	}
	padding := when(len(fence) > 1, " ")
	return fence + padding + escapePipes(oneLine(command)) + padding + fence
}

// escaped returns a copy of the results in which every text is escaped, so that no output can miss one. It skips the fields with the tag
// `show:"code"`, which are for codeSpan.
func (r Results) escaped(escape func(string) string) Results {
	escapeValue(reflect.ValueOf(&r).Elem(), escape)
	return r
}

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
