package mutants

import (
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/quorumlock/quorumlock/internal/testing/active"
)

//go:embed lua.txt
var forLua string

// A ScriptPackage is a package that embeds the Lua files in its folder "scripts".
type ScriptPackage struct {
	Dir     string   // relative to the module root
	loader  string   // the Go file that assembles the scripts
	scripts []string // the expressions in that file that yield a script's text
}

var scriptPackages = []ScriptPackage{
	{Dir: "internal/transport", loader: "script.go", scripts: []string{"text.String()"}},
	{Dir: "redlock/fence", loader: "redis.go", scripts: []string{"prelude + getLua", "prelude + setLua"}},
}

// A LuaMutant is a seeded bug in one Lua file.
type LuaMutant struct {
	Name, About       string
	Original, Mutated string        // the text of the file
	Package           ScriptPackage // the package that embeds the file
	Test              string        // the test or subtest in that package that catches the mutant
}

// ForLua returns the mutants listed in lua.txt, applied to the module in root. It fails if a patch
// does not match exactly one place.
func ForLua(root string) (all []LuaMutant, err error) {
	for _, entry := range parse(forLua) {
		m := LuaMutant{Name: entry.Name, About: entry.About, Test: entry.Caught}
		file := entry.Package // lua.txt names a file where the other lists name a package
		if m.Package, m.Original, err = readScript(root, file); err != nil {
			return nil, fmt.Errorf("mutant %s: %w", m.Name, err)
		}
		if m.Mutated, err = patchText(m.Original, entry.Patch); err != nil {
			return nil, fmt.Errorf("mutant %s does not apply to %s: %w\n%s", m.Name, file, err, entry.Patch)
		}
		all = append(all, m)
	}
	return all, nil
}

// readScript returns the text of the named Lua file, and the package that embeds it.
func readScript(root, file string) (ScriptPackage, string, error) {
	for _, p := range scriptPackages {
		if text, err := os.ReadFile(filepath.Join(root, p.Dir, "scripts", file)); !os.IsNotExist(err) {
			return p, string(text), err
		}
	}
	return ScriptPackage{}, "", fmt.Errorf("no package has the script %s", file)
}

// patchText applies a patch to the one place in text that its context and "-" lines match.
func patchText(text, patch string) (string, error) {
	var pattern, replacement strings.Builder
	groups := 0
	for line := range strings.Lines(patch) {
		code := strings.TrimSpace(line[1:])
		if line[0] == '+' {
			// The line break ends any comment in the context before it.
			replacement.WriteString("\n" + strings.ReplaceAll(code, "$", "$$") + " ")
			continue
		}
		groups++
		fmt.Fprintf(&pattern, `(\s*%s)`, strings.Join(strings.Fields(regexp.QuoteMeta(code)), `\s+`))
		if line[0] != '-' {
			fmt.Fprintf(&replacement, "${%d}", groups)
		}
	}
	place := regexp.MustCompile(pattern.String())
	if n := len(place.FindAllStringIndex(text, -1)); n != 1 {
		return "", fmt.Errorf("the patch matches %d places", n)
	}
	// The match begins with the space before the code, which may end a comment and so must stay.
	at := place.FindStringSubmatchIndex(text)
	indent := len(text[at[0]:]) - len(strings.TrimLeft(text[at[0]:], " \r\n"))
	return text[:at[0]+indent] + string(place.ExpandString(nil, replacement.String(), text, at)) + text[at[1]:], nil
}

// Overlay returns an overlay in which the package takes a mutated Lua file from the environment, so
// that one build serves all of its mutants. See [LuaMutant.Env].
func (p ScriptPackage) Overlay(root string) (Overlay, error) {
	path := filepath.Join(root, p.Dir, p.loader)
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	source := string(data)
	for _, script := range p.scripts {
		if n := strings.Count(source, script); n != 1 {
			return nil, fmt.Errorf("%s contains %q %d times instead of once", path, script, n)
		}
		source = strings.Replace(source, script, "mutants.Lua("+script+")", 1)
	}
	clause := "package " + filepath.Base(p.Dir)
	return Overlay{path: strings.Replace(source, clause, clause+importActive, 1)}, nil
}

// Env returns the environment variables that enable m in a program built with
// [ScriptPackage.Overlay].
func (m LuaMutant) Env() []string {
	return []string{active.OriginalVar + "=" + m.Original, active.MutatedVar + "=" + m.Mutated}
}
