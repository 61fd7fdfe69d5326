package simtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// allowedBy marks an exemption: a case that a judge leaves out, or a bound that it widens. It
// returns x unchanged. words is the passage of redlock/doc.go that allows the exemption, so that a
// judge cannot excuse what the documentation promises.
func allowedBy[T any](words string, x T) T { return x }

// shortestQuotation keeps an exemption from quoting a phrase that would fit anything.
const shortestQuotation = 4 // words

func TestEachExemptionQuotesTheDocumentation(t *testing.T) {
	documentation, quotations := documentationAsOneLine(t), 0
	files, err := filepath.Glob("*_test.go")
	must(t, err)
	positions := token.NewFileSet()
	for _, file := range files {
		source, err := parser.ParseFile(positions, file, nil, parser.SkipObjectResolution)
		must(t, err)
		for node := range ast.Preorder(source) {
			words, isExemption := quotationOf(node)
			if !isExemption {
				continue
			}
			quotations++
			switch place := positions.Position(node.Pos()); {
			case len(strings.Fields(words)) < shortestQuotation:
				t.Errorf("%v: want a string literal of at least %d words", place, shortestQuotation)
			case !strings.Contains(documentation, words):
				t.Errorf("%v: doc.go does not say: %s", place, words)
			}
		}
	}
	if quotations == 0 {
		t.Error("found no call of allowedBy")
	}
}

// documentationAsOneLine returns redlock/doc.go without its comment marks, links and line breaks.
func documentationAsOneLine(t *testing.T) string {
	text, err := os.ReadFile("../doc.go")
	must(t, err)
	plain := strings.NewReplacer("\n//", " ", "[", "", "]", "").Replace(string(text))
	return strings.Join(strings.Fields(plain), " ")
}

// quotationOf returns the words of a call of allowedBy. They are "" if they are not a literal.
func quotationOf(node ast.Node) (words string, isExemption bool) {
	call, ok := node.(*ast.CallExpr)
	if !ok {
		return "", false
	}
	if function, ok := call.Fun.(*ast.Ident); !ok || function.Name != "allowedBy" {
		return "", false
	}
	if literal, ok := call.Args[0].(*ast.BasicLit); ok {
		words, _ = strconv.Unquote(literal.Value)
	}
	return words, true
}
