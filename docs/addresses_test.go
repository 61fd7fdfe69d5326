package docs_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	// installed matches the code that users get without a checkout.
	installed = regexp.MustCompile(`^(cmd/redlock|redlock|quorum|clock|internal)/`)
	pageName  = regexp.MustCompile(`\w\.md\b`)
)

// A user without a checkout cannot follow a relative path, so messages must link to the manual with manual.URL.
func TestMessagesGiveTheAddressOfAnExistingPage(t *testing.T) {
	addresses := 0
	for _, file := range filesEndingIn(t, ".go") {
		runsOnlyInCheckout := !installed.MatchString(file) || strings.HasPrefix(file, "internal/scripts/")
		if runsOnlyInCheckout || strings.HasSuffix(file, "_test.go") {
			continue
		}
		code, err := parser.ParseFile(token.NewFileSet(), file, readFile(t, file), parser.SkipObjectResolution)
		require.NoError(t, err)

		// The argument of each manual.URL call must exist, and no other string literal may name a page.
		ast.Inspect(code, func(node ast.Node) bool {
			if call, ok := node.(*ast.CallExpr); ok && isManualURL(call.Fun) {
				addresses++
				assertResolves(t, file, literalValue(call.Args[0]))
				return false
			}
			assert.NotRegexp(t, pageName, literalValue(node), "%s names a page without manual.URL", file)
			return true
		})
	}

	assert.NotZero(t, addresses, "calls of manual.URL")
}

// isManualURL reports whether function is the expression manual.URL.
func isManualURL(function ast.Expr) bool {
	selector, ok := function.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	pkg, ok := selector.X.(*ast.Ident)
	return ok && pkg.Name == "manual" && selector.Sel.Name == "URL"
}

// literalValue returns the value of a string literal, and "" for any other node.
func literalValue(node ast.Node) (text string) {
	if literal, ok := node.(*ast.BasicLit); ok && literal.Kind == token.STRING {
		text, _ = strconv.Unquote(literal.Value)
	}
	return text
}
