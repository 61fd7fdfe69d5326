package api

import (
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A project maps each folder to its Go source. The package clause is optional, so "" is an empty package.
// In an import path, "@" stands for the prefix of the project's module.
type project map[string]string

// write creates the project's source files, and returns their root folder.
func (p project) write(t *testing.T) string {
	dir := t.TempDir()
	for folder, text := range p {
		if !strings.HasPrefix(text, "package ") {
			text = "package " + path.Base(folder) + "; " + text
		}
		require.NoError(t, os.MkdirAll(filepath.Join(dir, folder), 0o755))
		text = strings.ReplaceAll(text, "@", importPrefix)
		require.NoError(t, os.WriteFile(filepath.Join(dir, folder, "source.go"), []byte(text), 0o644))
	}
	return dir
}

// compare returns the breaking changes between two projects, which may import the generic type lib.Seq.
func compare(t *testing.T, before, after project) ([]string, error) {
	library := source{Dir: project{"lib": "type Seq[T any] func(T)"}.write(t) + "/lib", GoFiles: []string{"source.go"}}
	return findBreaks(before.write(t), after.write(t), map[string]source{"lib": library})
}

func TestCompareFindsEachKindOfBreak(t *testing.T) {
	// These are two ways in which an API can expose an internal type.
	const (
		alias  = `import "@internal/x"; type T = x.T`
		result = `import "@internal/x"; func F() *x.T`
	)
	tests := []struct {
		want          string // the only break that must be reported, which also names the case
		before, after project
	}{
		{
			want:   "chaos/odds.F: removed",
			before: project{"chaos/odds": "func F()"},
			after:  project{"chaos/odds": ""},
		},
		{
			want:   "a.F: changed from func() to func(...int)",
			before: project{"a": "func F()"},
			after:  project{"a": "func F(...int)"},
		},
		{
			want:   "a.V: changed from int to int64",
			before: project{"a": "var V int"},
			after:  project{"a": "var V int64"},
		},
		{
			want:   "a.C: value changed from 1 to 2",
			before: project{"a": "const C = 1"},
			after:  project{"a": "const C = 2"},
		},
		{
			want:   "package a: removed",
			before: project{"a": ""},
			after:  project{"internal/a": ""},
		},
		{
			// A command cannot be imported.
			want:   "package b: removed",
			before: project{"b": ""},
			after:  project{"b": "package main"},
		},
		{
			want:   "package a: renamed to b",
			before: project{"a": ""},
			after:  project{"a": "package b"},
		},
		{
			// With a pointer receiver, M leaves the method set of T.
			want:   "a.T.M: removed",
			before: project{"a": "type T int; func (T) M()"},
			after:  project{"a": "type T int; func (*T) M()"},
		},
		{
			// An importer's own types no longer implement I.
			want:   "a.I.M: added",
			before: project{"a": "type I interface{}"},
			after:  project{"a": "type I interface{ M() }"},
		},
		{
			want:   "a.T: old is comparable, new is not",
			before: project{"a": "type T struct{ x int }"},
			after:  project{"a": "type T struct{ x []int }"},
		},
		{
			want:   "a.T: a literal without keys needs exactly the fields [A]",
			before: project{"a": "type T struct{ A int }"},
			after:  project{"a": "type T struct{ A, b int }"},
		},
		{
			want:   "a.T: a literal without keys needs exactly the fields [A B]",
			before: project{"a": "type T struct{ A, B int }"},
			after:  project{"a": "type T struct{ B, A int }"},
		},
		{
			want:   "internal/x.T.A: removed",
			before: project{"a": alias, "internal/x": "type T struct{ A, b int }"},
			after:  project{"a": alias, "internal/x": "type T struct{ b int }"},
		},
		{
			want:   "(*internal/x.T).M: removed",
			before: project{"a": result, "internal/x": "type T int; func (*T) M()"},
			after:  project{"a": result, "internal/x": "type T int"},
		},
		{
			want:   "a.T: changed from b.T to a.T",
			before: project{"a": `import "@b"; type T = b.T`, "b": "type T int"},
			after:  project{"a": "type T int", "b": "type T int"},
		},
		{
			want:   "a.G: changed from lib.Seq[int] to lib.Seq[bool]",
			before: project{"a": `import "lib"; var G lib.Seq[int]`},
			after:  project{"a": `import "lib"; var G lib.Seq[bool]`},
		},
		{
			// The old type is "invalid" because its library is no longer among the dependencies.
			want:   "a.W: changed from invalid type to int",
			before: project{"a": `import "example.com/dropped"; var W dropped.T`},
			after:  project{"a": "var W int"},
		},
	}
	for _, tt := range tests {
		t.Run(tt.want, func(t *testing.T) {
			found, err := compare(t, tt.before, tt.after)

			require.NoError(t, err)
			assert.Equal(t, []string{tt.want}, found)
		})
	}
}

func TestCompareAllowsChangesThatKeepProgramsWorking(t *testing.T) {
	tests := map[string]struct{ before, after project }{
		"new names and packages": {
			before: project{"a": "type T int"},
			after:  project{"a": "type T int; func (T) M(); func F()", "b": ""},
		},
		// The structs under chaos may grow, even though that breaks literals without keys (see mayGrow).
		"a field in the harness": {
			before: project{"chaos": "type T struct{ A int }"},
			after:  project{"chaos": "type T struct{ A, B int }"},
		},
		"a new name and an alias": {
			before: project{"a": "type T int; func F(T)"},
			after:  project{"a": "type U int; type T = U; func F(U)"},
		},
		"a dropped library": {
			before: project{"a": `import "example.com/dropped"; var v dropped.T`},
			after:  project{"a": ""},
		},
		"code that no importer sees": {
			before: project{
				"a":            `import "@a/internal/x"; var v x.T`,
				"a/internal/x": "type T int",
				"cmd":          "package main; func F()",
			},
			after: project{"a": ""},
		},
		"a moved type and an alias": {
			before: project{"a": "type T struct{ A int }; func (T) M(); func F(T)"},
			after: project{
				"a":          `import "@internal/x"; type T = x.T; func F(x.T)`,
				"internal/x": "type T struct{ A int }; func (T) M()",
			},
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			found, err := compare(t, tt.before, tt.after)

			require.NoError(t, err)
			assert.Empty(t, found)
		})
	}
}

func TestCompareFailsIfTodaysDeclarationsHaveAnError(t *testing.T) {
	tests := map[string]struct{ after project }{
		"type error":   {after: project{"a": "var v unknown"}},
		"syntax error": {after: project{"a": "func ("}},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := compare(t, project{"a": ""}, tt.after)

			assert.Error(t, err)
		})
	}
}
