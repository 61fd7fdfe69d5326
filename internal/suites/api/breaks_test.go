package api

import (
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
)

// A project has the declarations of each folder. "@" stands for the prefix of its import paths.
type project map[string]string

func (p project) write(t *testing.T) string {
	dir := t.TempDir()
	for folder, text := range p {
		if !strings.HasPrefix(text, "package ") {
			text = "package " + path.Base(folder) + "; " + text
		}
		must(t, os.MkdirAll(filepath.Join(dir, folder), 0o755))
		must(t, os.WriteFile(filepath.Join(dir, folder, "source.go"), []byte(strings.ReplaceAll(text, "@", importPrefix)), 0o644))
	}
	return dir
}

func compare(t *testing.T, before, after project) (string, error) {
	library := source{Dir: project{"lib": "type Seq[T any] func(T)"}.write(t) + "/lib", GoFiles: []string{"source.go"}}
	found, err := findBreaks(before.write(t), after.write(t), map[string]source{"lib": library})
	return strings.Join(found, "\n"), err
}

func TestCompareFindsEachKindOfBreak(t *testing.T) {
	const alias, result = `import "@internal/x"; type T = x.T`, `import "@internal/x"; func F() *x.T`
	for _, c := range []struct {
		want          string
		before, after project
	}{
		{"chaos/odds.F: removed", project{"chaos/odds": "func F()"}, project{"chaos/odds": ""}},
		{"a.F: changed from func() to func(...int)", project{"a": "func F()"}, project{"a": "func F(...int)"}},
		{"a.V: changed from int to int64", project{"a": "var V int"}, project{"a": "var V int64"}},
		{"a.C: value changed from 1 to 2", project{"a": "const C = 1"}, project{"a": "const C = 2"}},
		{"package a: removed", project{"a": ""}, project{"internal/a": ""}},
		{"package b: removed", project{"b": ""}, project{"b": "package main"}},
		{"package a: renamed to b", project{"a": ""}, project{"a": "package b"}},
		{"a.T.M: removed", project{"a": "type T int; func (T) M()"}, project{"a": "type T int; func (*T) M()"}},
		{"a.I.M: added", project{"a": "type I interface{}"}, project{"a": "type I interface{ M() }"}},
		{"a.T: old is comparable, new is not", project{"a": "type T struct{ x int }"}, project{"a": "type T struct{ x []int }"}},
		{"a.T: a literal without keys needs exactly the fields [A]", project{"a": "type T struct{ A int }"}, project{"a": "type T struct{ A, b int }"}},
		{"a.T: a literal without keys needs exactly the fields [A B]", project{"a": "type T struct{ A, B int }"}, project{"a": "type T struct{ B, A int }"}},
		{"internal/x.T.A: removed", project{"a": alias, "internal/x": "type T struct{ A, b int }"}, project{"a": alias, "internal/x": "type T struct{ b int }"}},
		{"(*internal/x.T).M: removed", project{"a": result, "internal/x": "type T int; func (*T) M()"}, project{"a": result, "internal/x": "type T int"}},
		{"a.T: changed from b.T to a.T", project{"a": `import "@b"; type T = b.T`, "b": "type T int"}, project{"a": "type T int", "b": "type T int"}},
		{"a.G: changed from lib.Seq[int] to lib.Seq[bool]", project{"a": `import "lib"; var G lib.Seq[int]`}, project{"a": `import "lib"; var G lib.Seq[bool]`}},
		{"a.W: changed from invalid type to int", project{"a": `import "example.com/dropped"; var W dropped.T`}, project{"a": "var W int"}},
	} {
		t.Run(c.want, func(t *testing.T) {
			if got, err := compare(t, c.before, c.after); got != c.want || err != nil {
				t.Errorf("got %q, %v", got, err)
			}
		})
	}
}

func TestCompareAllowsChangesThatKeepProgramsWorking(t *testing.T) {
	for name, c := range map[string]struct{ before, after project }{
		"new names and packages":  {project{"a": "type T int"}, project{"a": "type T int; func (T) M(); func F()", "b": ""}},
		"a field in the harness":  {project{"chaos": "type T struct{ A int }"}, project{"chaos": "type T struct{ A, B int }"}},
		"a new name and an alias": {project{"a": "type T int; func F(T)"}, project{"a": "type U int; type T = U; func F(U)"}},
		"a dropped library":       {project{"a": `import "example.com/dropped"; var v dropped.T`}, project{"a": ""}},
		"code that no importer sees": {
			project{"a": `import "@a/internal/x"; var v x.T`, "a/internal/x": "type T int", "cmd": "package main; func F()"},
			project{"a": ""},
		},
		"a moved type and an alias": {
			project{"a": "type T struct{ A int }; func (T) M(); func F(T)"},
			project{"a": `import "@internal/x"; type T = x.T; func F(x.T)`, "internal/x": "type T struct{ A int }; func (T) M()"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			if got, err := compare(t, c.before, c.after); got != "" || err != nil {
				t.Errorf("got %q, %v", got, err)
			}
		})
	}
}

func TestCompareFailsIfTodaysDeclarationsHaveAnError(t *testing.T) {
	for _, text := range []string{"var v unknown", "func ("} {
		if _, err := compare(t, project{"a": ""}, project{"a": text}); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}
