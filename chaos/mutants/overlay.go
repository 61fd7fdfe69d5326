package mutants

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
)

// An Overlay has the texts that the compiler gets in place of source files, by path.
type Overlay map[string]string

// Apply applies all of the mutants at once, so they must not overlap. root is the module's folder.
func Apply(root string, all ...Mutant) (Overlay, error) {
	edits, err := locate(root, all)
	return overlayOf(edits), err
}

// ApplySwitched is like [Apply], but active.Mutant says which one of the mutants is switched on when the program runs. So one build serves
// all of them. Each mutated body stands in an if statement before the original one.
func ApplySwitched(root string, all ...Mutant) (Overlay, error) {
	edits, err := locate(root, all)
	if err != nil {
		return nil, err
	}
	var switches []edit
	imports := map[string]bool{}
	for i, e := range edits {
		body := e.body()
		if !e.hasResults {
			body += "\nreturn"
		}
		// With the line directive, an error of the compiler names the mutant.
		text := fmt.Sprintf("\n//line %s:1\nif mutants.Mutant == %[1]q {%s}\n//line %s:%d\n", all[i].Name, body, filepath.Base(e.path), e.line(e.begin))
		switches = append(switches, edit{e.function, e.begin, e.begin, text})
		if !imports[e.path] {
			imports[e.path] = true
			switches = append(switches, edit{e.function, e.clause, e.clause, `; import mutants "github.com/quorumlock/quorumlock/chaos/mutants/active"`})
		}
	}
	return overlayOf(switches), nil
}

// locate returns the edit of each mutant. Its error names every mutant that does not apply.
func locate(root string, all []Mutant) (edits []edit, failed error) {
	packages := map[string][]*function{}
	for _, m := range all {
		if packages[m.Package] == nil {
			functions, err := readFunctions(filepath.Join(root, m.Package))
			if err != nil {
				return nil, fmt.Errorf("mutant %s: %w", m.Name, err)
			}
			packages[m.Package] = functions
		}
		e, err := parsePatch(m.Patch).find(packages[m.Package])
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("mutant %s does not apply to %s: %w\n%s", m.Name, m.Package, err, m.Patch))
			continue
		}
		edits = append(edits, e)
	}
	return edits, failed
}

func overlayOf(edits []edit) Overlay {
	slices.SortStableFunc(edits, func(a, b edit) int { return b.from - a.from }) // so that no edit moves the next one
	o := Overlay{}
	for _, e := range edits {
		if o[e.path] == "" {
			o[e.path] = e.source
		}
		o[e.path] = o[e.path][:e.from] + e.text + o[e.path][e.to:]
	}
	return o
}

// Build compiles a main package with the overlay. It writes only to dir, and returns the path of the program.
func (o Overlay) Build(ctx context.Context, pkg, dir string) (program string, err error) {
	return o.compile(ctx, dir, pkg, "build")
}

// BuildTest is like Build for the tests of a package.
func (o Overlay) BuildTest(ctx context.Context, pkg, dir string) (program string, err error) {
	return o.compile(ctx, dir, pkg, "test", "-c", "-vet", "off")
}

func (o Overlay) compile(ctx context.Context, dir, pkg string, command ...string) (program string, err error) {
	files := map[string]string{}
	for path, text := range o {
		files[path] = filepath.Join(dir, strconv.Itoa(len(files))+filepath.Base(path))
		err = errors.Join(err, os.WriteFile(files[path], []byte(text), 0o644))
	}
	index, _ := json.Marshal(map[string]any{"Replace": files}) // cannot fail for strings
	overlay, program := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "mutated")
	if err = errors.Join(err, os.WriteFile(overlay, index, 0o644)); err != nil {
		return "", fmt.Errorf("write the overlay: %w", err)
	}
	if out, err := exec.CommandContext(ctx, "go", append(command, "-ldflags", "-s -w", "-overlay", overlay, "-o", program, pkg)...).CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s with mutants: %w\n%s", pkg, err, out)
	}
	return program, nil
}
