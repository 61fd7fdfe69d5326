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

// A project has the declarations of each folder. "@" stands for the prefix of its import paths.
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
	for _, c := range []struct {
		want          string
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
			want:   "a.T.M: removed",
			before: project{"a": "type T int; func (T) M()"},
			after:  project{"a": "type T int; func (*T) M()"},
		},
		{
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
			want:   "a.W: changed from invalid type to int",
			before: project{"a": `import "example.com/dropped"; var W dropped.T`},
			after:  project{"a": "var W int"},
		},
	} {
		t.Run(c.want, func(t *testing.T) {
			found, err := compare(t, c.before, c.after)

			require.NoError(t, err)
			assert.Equal(t, []string{c.want}, found)
		})
	}
}

func TestCompareAllowsChangesThatKeepProgramsWorking(t *testing.T) {
	for name, c := range map[string]struct{ before, after project }{
		"new names and packages": {
			before: project{"a": "type T int"},
			after:  project{"a": "type T int; func (T) M(); func F()", "b": ""},
		},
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
	} {
		t.Run(name, func(t *testing.T) {
			found, err := compare(t, c.before, c.after)

			require.NoError(t, err)
			assert.Empty(t, found)
		})
	}
}

func TestCompareFailsIfTodaysDeclarationsHaveAnError(t *testing.T) {
	for name, text := range map[string]string{"type error": "var v unknown", "syntax error": "func ("} {
		_, err := compare(t, project{"a": ""}, project{"a": text})

		assert.Error(t, err, name)
	}
}
