package redlock_test

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The reference shows the constants of the package first, then its functions, and then the types in
// alphabetical order. Connect is among the functions, or under the type Client. A constant moves to
// its type only if its declaration names that type, even though the compiler does not need the name.
func TestReferenceShowsRareConstantsAfterConnect(t *testing.T) {
	paths, err := filepath.Glob("*.go")
	must(t, err)
	positions := token.NewFileSet()
	var files []*ast.File
	for _, path := range paths {
		file, err := parser.ParseFile(positions, path, nil, parser.ParseComments)
		must(t, err)
		files = append(files, file)
	}
	reference, err := doc.NewFromFiles(positions, files, "redlock")
	must(t, err)

	if first := reference.Types[0].Name; first != "Client" {
		t.Errorf("the first type is %s, want Client", first)
	}
	for _, group := range reference.Consts {
		if i := slices.IndexFunc(group.Names, isRareConstant); i >= 0 {
			t.Errorf("%s comes before Connect: name the type of each constant in its group", group.Names[i])
		}
	}
}

// isRareConstant reports whether name is the code or the severity of a finding, or an operation.
func isRareConstant(name string) bool {
	isSeverity := slices.Contains([]string{"Unfit", "Unavailable", "Warning"}, name)
	return isSeverity || strings.HasPrefix(name, "Finding") || strings.HasPrefix(name, "Op")
}
