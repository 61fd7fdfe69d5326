//go:build long && !race

package mutants

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A patch replaces its "-" lines with its "+" lines, like a diff. Its unexported names are wildcards,
// a "..." line skips code, and an "&" line binds names from another function. See the package comment.
const maxToMin = "- max(s.ttl, ttl)\n+ min(ttl, s.ttl)"

// applyToBody patches a function with the given body, and returns the patched file.
func applyToBody(t *testing.T, body, patch string) (string, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "f.go")
	require.NoError(t, os.WriteFile(path, []byte("package p\nfunc f() {"+body+"}"), 0o644))

	overlay, err := Apply(filepath.Dir(path), Mutant{Name: "m", Package: ".", Patch: patch})
	return overlay[path], err
}

func TestApplyMatchesCodeRegardlessOfNamesAndLayout(t *testing.T) {
	tests := []struct {
		name, code, patch, want string
	}{
		{name: "the same code", code: "max(s.ttl, ttl)", patch: maxToMin, want: "min(ttl, s.ttl)"},
		{name: "other names", code: "max(l.life, d)", patch: maxToMin, want: "min(d, l.life)"},
		{name: "another layout", code: "max(\ns.ttl, // old\nttl,\n)", patch: maxToMin, want: "min(ttl, s.ttl)"},
		{name: "dots skip code", code: "a++; g(); b--", patch: "x++\n...\n- y--\n+ y = x", want: "g(); b = a"},
		{
			name:  "an & line finds a name in another function",
			code:  "a.b++ }\nfunc g() { c.d--", // closes f, and starts a second function
			patch: "- x.y++\n+ x.z++\n& x.z--",
			want:  "a.d++",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			patched, err := applyToBody(t, tt.code, tt.patch)

			require.NoError(t, err)
			assert.Contains(t, patched, tt.want)
		})
	}
}

func TestApplyExplainsWhyAPatchDoesNotMatch(t *testing.T) {
	const noMatch = "no function contains this code"
	tests := []struct {
		name, code, patch, wantErr string
	}{
		{
			name:    "other code",
			code:    "min(s.ttl, ttl)",
			patch:   maxToMin,
			wantErr: "mutant m does not apply to .: " + noMatch,
		},
		{name: "one wildcard for two different names", code: "a = b", patch: "- x = x", wantErr: noMatch},
		{name: "another exported name", code: "a.Lock()", patch: "- a.Unlock()", wantErr: noMatch},
		{name: "two matches", code: "a++\nb++", patch: "- a++", wantErr: "add a line that makes the match unique"},
		{name: "an unknown name", code: "a++", patch: "- a++\n+ a.b++", wantErr: "a.b appears only in a + line"},
		{name: "outside the body", code: "", patch: "- func f()", wantErr: "inside the function body"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			_, err := applyToBody(t, tt.code, tt.patch)

			assert.ErrorContains(t, err, tt.wantErr)
		})
	}
}

// Each mutant must make the same change after a refactoring that moves, renames and reformats code.
func TestApplySurvivesARewriteOfEveryPackage(t *testing.T) {
	const root = "../../.."
	all := ForGo()
	originalEdits, err := locate(root, all) // one edit per mutant
	require.NoError(t, err)

	rewrittenRoot := t.TempDir()
	rewritten := map[string]bool{}
	for _, m := range all {
		if !rewritten[m.Package] {
			rewritePackage(t, filepath.Join(root, m.Package), filepath.Join(rewrittenRoot, m.Package))
			rewritten[m.Package] = true
		}
	}

	rewrittenEdits, err := locate(rewrittenRoot, all)

	require.NoError(t, err)
	withoutSpace := func(text string) string { return strings.Join(strings.Fields(text), "") }
	for i, m := range all {
		// Patching and then rewriting must give the same code as rewriting and then patching.
		want := rewriteCode(originalEdits[i].body() + "}")
		got := rewrittenEdits[i].body() + "}" // body omits the closing brace
		assert.Equal(t, withoutSpace(want), withoutSpace(got), "mutant %s:\n%s\nwant:\n%s", m.Name, got, want)
	}
}

// rewritePackage rewrites all functions of a folder into a single file in another folder.
func rewritePackage(t *testing.T, from, to string) {
	t.Helper()
	functions, err := readFunctions(from)
	require.NoError(t, err)

	text := "package p\n"
	for _, f := range functions {
		declaration := f.source[f.words[0].from : f.end+1]
		text += rewriteCode(declaration) + "\n"
	}

	require.NoError(t, os.MkdirAll(to, 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(to, "all.go"), []byte(text), 0o644))
}

// rewriteCode changes each name that a patch treats as a wildcard, and starts a new line after each
// opening parenthesis.
func rewriteCode(code string) string {
	var b strings.Builder
	copied := 0
	for _, w := range scan(code, 0) {
		b.WriteString(code[copied:w.to])
		copied = w.to
		switch {
		case w.wildcard != "":
			b.WriteString("Renamed")
		case w.text == "(":
			b.WriteString("\n")
		}
	}
	return b.String()
}
