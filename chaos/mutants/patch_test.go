//go:build (long || full) && !race

package mutants

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestApplyMatchesCodeRegardlessOfNamesAndLayout(t *testing.T) {
	const patch = "- max(s.ttl, ttl)\n+ min(ttl, s.ttl)"
	for name, c := range map[string]struct{ code, patch, want string }{
		"the same code":       {"max(s.ttl, ttl)", patch, "min(ttl, s.ttl)"},
		"other names":         {"max(l.life, d)", patch, "min(d, l.life)"},
		"another layout":      {"max(\ns.ttl, // old\nttl,\n)", patch, "min(ttl, s.ttl)"},
		"skipped code":        {"a++; g(); b--", "x++\n...\n- y--\n+ y = x", "g(); b = a"},
		"a name from afar":    {"a.b++ }\nfunc g() { c.d--", "- x.y++\n+ x.z++\n& x.z--", "a.d++"},
		"other code":          {"min(s.ttl, ttl)", patch, "mutant m does not apply to .: no function contains this code"},
		"two names for one":   {"a = b", "- x = x", "no function contains this code"},
		"another public name": {"a.Lock()", "- a.Unlock()", "no function contains this code"},
		"two places":          {"a++\nb++", "- a++", "add a line that makes the match unique"},
		"an unknown name":     {"a++", "- a++\n+ a.b++", "a.b appears only in a + line"},
		"outside the body":    {"", "- func f()", "inside the function body"},
	} {
		path := filepath.Join(t.TempDir(), name+".go")
		testenv.NoError(t, os.WriteFile(path, []byte("package p\nfunc f() {"+c.code+"}"), 0o644))
		overlay, err := Apply(filepath.Dir(path), Mutant{Name: "m", Package: ".", Patch: c.patch})
		got := overlay[path]
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q in it", name, got, c.want)
		}
	}
}

// Each package is rewritten as one file, with other names and line breaks. Each mutant must make the same change there.
func TestApplySurvivesARewriteOfEveryPackage(t *testing.T) {
	rewrite := func(text string) string {
		var b strings.Builder
		done := 0
		for _, w := range scan(text, 0) {
			b.WriteString(text[done:w.to])
			if done = w.to; w.wildcard != "" {
				b.WriteString("Renamed")
			} else if w.text == "(" {
				b.WriteString("\n")
			}
		}
		return b.String()
	}
	all, root := All(), t.TempDir()
	before, err := locate("../..", all)
	testenv.NoError(t, err)
	for _, m := range all {
		path := filepath.Join(root, m.Package, "all.go")
		if _, err := os.Stat(path); err == nil {
			continue
		}
		functions, err := readFunctions(filepath.Join("../..", m.Package))
		testenv.NoError(t, err)
		text := "package p\n"
		for _, f := range functions {
			text += rewrite(f.source[f.words[0].from:f.end+1]) + "\n"
		}
		testenv.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		testenv.NoError(t, os.WriteFile(path, []byte(text), 0o644))
	}
	after, err := locate(root, all)
	testenv.NoError(t, err)
	compact := func(text string) string { return strings.Join(strings.Fields(text), "") }
	for i, m := range all {
		if got, want := after[i].body()+"}", rewrite(before[i].body()+"}"); compact(got) != compact(want) {
			t.Errorf("%s:\n%s\nwant:\n%s", m.Name, got, want)
		}
	}
}
