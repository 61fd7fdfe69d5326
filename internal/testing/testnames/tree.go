package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

// A tree holds the tests of a repository, and the places that refer to them by name.
type tree struct {
	files    fs.FS
	isModule map[string]bool // by folder
	tests    []occurrence
	mentions []occurrence
}

// An occurrence is a test's name in a file.
type occurrence struct{ file, name string }

var (
	testName = regexp.MustCompile(`\bTest[A-Z]\w*`)

	// groupName matches a one-word prefix such as TestFull, which stands for all tests that have it.
	groupName = regexp.MustCompile(`^Test[A-Z][a-z]+$`)

	// sampleTest matches the declaration of a test that a page offers for its readers to copy.
	sampleTest = regexp.MustCompile(`(?m)^func Test\w+`)
)

// readTree reads all pages and Go files, except for those in hidden folders and build output.
func readTree(files fs.FS) (*tree, error) {
	t := &tree{files: files, isModule: map[string]bool{}}
	err := fs.WalkDir(files, ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil || file == "." {
			return err
		}
		isIgnored := entry.Name() == "out" || strings.HasPrefix(entry.Name(), ".")
		switch {
		case entry.IsDir() && isIgnored:
			return fs.SkipDir
		case entry.Name() == "go.mod":
			t.isModule[path.Dir(file)] = true
		case path.Ext(file) == ".md":
			page, err := fs.ReadFile(files, file)
			t.addMentions(file, sampleTest.ReplaceAllString(string(page), ""))
			return err
		case path.Ext(file) == ".go":
			return t.readGoFile(file)
		}
		return nil
	})
	return t, err
}

// readGoFile records a file's tests and the names in its comments. A string that consists of a
// test's name counts as a mention too, because some tests run other tests in a child process.
func (t *tree) readGoFile(file string) error {
	source, err := fs.ReadFile(t.files, file)
	if err != nil {
		return err
	}
	syntax, err := parser.ParseFile(token.NewFileSet(), file, source, parser.ParseComments)
	if err != nil {
		return err
	}
	for _, comment := range syntax.Comments {
		t.addMentions(file, comment.Text())
	}
	if !strings.HasSuffix(file, "_test.go") || strings.Contains(file, "/testdata/") {
		return nil
	}
	for node := range ast.Preorder(syntax) {
		switch node := node.(type) {
		case *ast.FuncDecl:
			if isTest(node) {
				t.tests = append(t.tests, occurrence{file, node.Name.Name})
			}
		case *ast.BasicLit:
			if text := strings.Trim(node.Value, `"`); testName.FindString(text) == text {
				t.addMentions(file, text)
			}
		}
	}
	return nil
}

// isTest reports whether f is a function that the -run flag of go test selects.
func isTest(f *ast.FuncDecl) bool {
	name := f.Name.Name
	if f.Recv != nil || name == "TestMain" {
		return false
	}
	return strings.HasPrefix(name, "Test") || strings.HasPrefix(name, "Fuzz") || strings.HasPrefix(name, "Example")
}

func (t *tree) addMentions(file, text string) {
	for _, name := range testName.FindAllString(text, -1) {
		if name != "TestMain" {
			t.mentions = append(t.mentions, occurrence{file, name})
		}
	}
}

// hasTest reports whether name refers to an existing test or group of tests.
func (t *tree) hasTest(name string) bool {
	isGroup := groupName.MatchString(name)
	return slices.ContainsFunc(t.tests, func(test occurrence) bool {
		return test.name == name || isGroup && strings.HasPrefix(test.name, name)
	})
}
