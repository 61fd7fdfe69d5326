package main

import (
	"io/fs"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
)

// patternsByModule turns folders into package patterns that are relative to their module's folder. It keeps a
// leading "-". It also keeps their order, because go test starts packages in that order.
func patternsByModule(repo fs.FS, folders []string) map[string][]string {
	patterns := map[string][]string{}
	for _, folder := range folders {
		folder, excluded := strings.CutPrefix(folder, "-")
		folder = path.Clean(folder)
		module := moduleOf(repo, folder)
		pattern := "./" + strings.TrimPrefix(folder+"/", module+"/")
		if excluded {
			pattern = "-" + pattern
		}
		patterns[module] = append(patterns[module], pattern)
	}
	return patterns
}

// applyExclusions returns what go test must get for the patterns, because it cannot leave a package out.
func applyExclusions(module string, patterns []string) ([]string, error) {
	var included, excluded []string
	for _, pattern := range patterns {
		if rest, ok := strings.CutPrefix(pattern, "-"); ok {
			excluded = append(excluded, rest)
		} else {
			included = append(included, pattern)
		}
	}
	if len(included) == 0 || len(excluded) == 0 {
		return included, nil
	}
	included, err := list(module, included)
	if err != nil {
		return nil, err
	}
	excluded, err = list(module, excluded)
	return slices.DeleteFunc(included, func(p string) bool { return slices.Contains(excluded, p) }), err
}

// list returns the packages that match the patterns. The go command prints the reason for a failure itself.
func list(module string, patterns []string) ([]string, error) {
	cmd := exec.Command("go", append([]string{"-C", module, "list", "-find"}, patterns...)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	return strings.Fields(string(out)), err
}

// moduleOf returns the folder of the nested module that contains folder, or "." for the root module.
func moduleOf(repo fs.FS, folder string) string {
	for ; folder != path.Dir(folder); folder = path.Dir(folder) {
		if _, err := fs.Stat(repo, folder+"/go.mod"); err == nil {
			return folder
		}
	}
	return "."
}
