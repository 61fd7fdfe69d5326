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

// An Overlay maps source file paths to the contents to compile in their place.
type Overlay map[string]string

// importActive follows the package clause of a mutated file, on the same line.
const importActive = `; import mutants "github.com/quorumlock/quorumlock/internal/testing/active"`

// Apply returns an overlay for the module in root with all the given mutants applied at once. The
// mutants must not overlap.
func Apply(root string, all ...Mutant) (Overlay, error) {
	edits, err := locate(root, all)
	return overlayOf(edits), err
}

// ApplySwitched is like [Apply], but active.Mutant selects the enabled mutant at run time, so that
// one build serves them all. Each mutated function body is inserted in an if statement ahead of the
// original.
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
		// The line directive makes compiler errors name the mutant.
		text := fmt.Sprintf("\n//line %s:1\nif mutants.Mutant == %[1]q {%s}\n//line %s:%d\n",
			all[i].Name, body, filepath.Base(e.path), e.line(e.begin))
		switches = append(switches, edit{function: e.function, from: e.begin, to: e.begin, text: text})
		if !imports[e.path] {
			imports[e.path] = true
			switches = append(switches, edit{function: e.function, from: e.clause, to: e.clause, text: importActive})
		}
	}
	return overlayOf(switches), nil
}

// locate returns the edit for each mutant. The error names every mutant that does not apply.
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
			err = fmt.Errorf("mutant %s does not apply to %s: %w\n%s", m.Name, m.Package, err, m.Patch)
			failed = errors.Join(failed, err)
			continue
		}
		edits = append(edits, e)
	}
	return edits, failed
}

func overlayOf(edits []edit) Overlay {
	// Apply the edits back to front, so that none shifts the offsets of the next.
	slices.SortStableFunc(edits, func(a, b edit) int { return b.from - a.from })
	o := Overlay{}
	for _, e := range edits {
		if o[e.path] == "" {
			o[e.path] = e.source
		}
		o[e.path] = o[e.path][:e.from] + e.text + o[e.path][e.to:]
	}
	return o
}

// Build compiles the main package pkg with the overlay and returns the path of the executable. It
// writes only to dir.
func (o Overlay) Build(ctx context.Context, pkg, dir string) (program string, err error) {
	return o.compile(ctx, dir, pkg, "build", "-buildvcs=false") // git may refuse to read the clone
}

// BuildTest is like [Overlay.Build] but compiles the package's test binary.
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
	overlay := filepath.Join(dir, "overlay.json")
	program = filepath.Join(dir, "mutated")
	if err = errors.Join(err, os.WriteFile(overlay, index, 0o644)); err != nil {
		return "", fmt.Errorf("write the overlay: %w", err)
	}
	command = append(command, "-ldflags", "-s -w", "-overlay", overlay, "-o", program, pkg)
	if out, err := exec.CommandContext(ctx, "go", command...).CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s with mutants: %w\n%s", pkg, err, out)
	}
	return program, nil
}
