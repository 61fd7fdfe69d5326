package mutants

import (
	"cmp"
	"go/ast"
	"go/build"
	"go/parser"
	"go/scanner"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"strings"
	"unicode"
)

// A function is a function declaration in a source file. Positions are byte offsets into that file.
type function struct {
	path, source string
	clause       int // end of the package clause
	begin, end   int // extent of the body, excluding the braces
	hasResults   bool
	words        []word
}

func (f *function) line(offset int) int { return 1 + strings.Count(f.source[:offset], "\n") }

// readFunctions returns the functions in the non-test files of the package in dir.
func readFunctions(dir string) (all []*function, err error) {
	pkg, err := build.ImportDir(dir, 0)
	if err != nil {
		return nil, err
	}
	for _, name := range pkg.GoFiles {
		path := filepath.Join(dir, name)
		data, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, data, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		source := string(data)
		at := func(pos token.Pos) int { return int(pos - file.FileStart) }
		for _, d := range file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Body != nil {
				all = append(all, &function{
					path:       path,
					source:     source,
					clause:     at(file.Name.End()),
					begin:      at(f.Body.Lbrace) + 1,
					end:        at(f.Body.Rbrace),
					hasResults: f.Type.Results != nil,
					words:      scan(source[:at(f.End())], at(f.Pos())),
				})
			}
		}
	}
	return all, nil
}

// A word is a Go token.
type word struct {
	text     string
	from, to int
	// wildcard is set for unexported names, other than predeclared ones such as len. It is the full
	// selector expression, because r.start, c.start and start are three different things.
	wildcard string
}

// scan tokenizes text starting at offset. It omits tokens that depend on formatting: comments,
// semicolons and trailing commas.
func scan(text string, offset int) (words []word) {
	var s scanner.Scanner
	file := token.NewFileSet().AddFile("", -1, len(text)-offset)
	s.Init(file, []byte(text[offset:]), nil, 0)
	selector, last := "", token.ILLEGAL
	for pos, kind, literal := s.Scan(); kind != token.EOF; pos, kind, literal = s.Scan() {
		w := word{text: cmp.Or(literal, kind.String()), from: offset + file.Offset(pos)}
		w.to = w.from + len(w.text)
		if kind != token.PERIOD && last != token.PERIOD {
			selector = ""
		}
		selector += w.text
		if kind == token.IDENT && unicode.IsLower(rune(w.text[0])) && types.Universe.Lookup(selector) == nil {
			w.wildcard = selector
		}
		if last == token.COMMA && (kind == token.RPAREN || kind == token.RBRACE) {
			words = words[:len(words)-1]
		}
		last = kind
		if kind != token.SEMICOLON {
			words = append(words, w)
		}
	}
	return words
}
