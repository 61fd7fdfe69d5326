package main

import (
	"fmt"
	"go/build"
	"io"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
)

// A target describes how a make target selects its tests.
type target struct {
	name     string
	packages []string // folders, which may end in "..."
	tags     []string
	run      *regexp.Regexp
}

// readTargets asks make for the commands of each target, so that the Makefile remains the only
// place that says what a target runs.
func readTargets() (targets []target, err error) {
	for _, name := range []string{
		"test", "test-long", "test-outside", "test-containers",
		"test-playground", "test-full", "test-race", "test-install",
	} {
		cmd := exec.Command("make", "--dry-run", name)
		cmd.Env = append(os.Environ(), "MAKEFLAGS=") // ignore the variables of an outer make
		cmd.Stderr = os.Stderr
		recipe, err := cmd.Output()
		if err != nil {
			return nil, fmt.Errorf("%v: %w", cmd, err)
		}
		t, err := parseTarget(name, string(recipe))
		if err != nil {
			return nil, err
		}
		targets = append(targets, t)
	}
	return targets, nil
}

var (
	// testCommand matches "internal/scripts/test 'PACKAGES' FLAGS" and "go test ./PACKAGE FLAGS".
	testCommand = regexp.MustCompile(`(?:internal/scripts/test|go test) ('[^']*'|\./\S+)(.*)`)
	tagsFlag    = regexp.MustCompile(` -tags (\S+)`)
	runFlag     = regexp.MustCompile(` -run '?([^' ]+)`)
)

// parseTarget reads the packages and flags of the test command in a target's recipe.
func parseTarget(name, recipe string) (t target, err error) {
	command := testCommand.FindStringSubmatch(recipe)
	if command == nil {
		return t, fmt.Errorf("found no test command in the recipe of make %s", name)
	}
	packages, flags := strings.Trim(command[1], "'"), command[2]

	t = target{name: name, packages: strings.Fields(packages)}
	if tags := tagsFlag.FindStringSubmatch(flags); tags != nil {
		t.tags = strings.Split(tags[1], ",")
	}
	if strings.Contains(flags, " -race") {
		t.tags = append(t.tags, "race")
	}
	if run := runFlag.FindStringSubmatch(flags); run != nil {
		t.run, err = regexp.Compile(run[1])
	}
	return t, err
}

// runs reports whether the target runs a test on at least one operating system.
func (t target) runs(repo *tree, test occurrence) bool {
	if t.run != nil && !t.run.MatchString(test.name) {
		return false
	}
	return t.coversFolder(repo, path.Dir(test.file)) && t.compiles(repo, test.file)
}

// coversFolder reports whether one of the target's packages is in folder. As for the go command,
// "..." does not descend into nested modules.
func (t target) coversFolder(repo *tree, folder string) bool {
	return slices.ContainsFunc(t.packages, func(pattern string) bool {
		root, recursive := strings.CutSuffix(pattern, "...")
		root = path.Clean(root)
		for dir := folder; dir != root; dir = path.Dir(dir) {
			if !recursive || dir == "." || repo.isModule[dir] {
				return false
			}
		}
		return true
	})
}

// compiles reports whether the target's tags satisfy a file's build constraints.
func (t target) compiles(repo *tree, file string) bool {
	config := build.Default
	config.BuildTags, config.CgoEnabled = t.tags, true
	config.OpenFile = func(name string) (io.ReadCloser, error) { return repo.files.Open(name) }
	for _, config.GOOS = range []string{"linux", "darwin", "windows"} {
		if matches, _ := config.MatchFile(path.Split(file)); matches {
			return true
		}
	}
	return false
}
