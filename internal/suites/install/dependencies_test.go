//go:build long

package install

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

const checkout = "../../.."

// go mod tidy gives an importer the checksums for the tests of each package that it uses, with
// every build tag.
func TestImportersGetNeitherDockerNorRunc(t *testing.T) {
	packages := listDependencies(t, ".",
		"-test", "-tags", "long,full,checkmutex", "./redlock/...", "./quorum/...", "./clock/...")

	require.Contains(t, packages, "/redlock.test\n", "the list must include the tests")
	containerTools := regexp.MustCompile(`(?m)^github\.com/(docker|moby|opencontainers|containerd|ory)/.*`)
	assert.Empty(t, containerTools.FindAllString(packages, -1), "imported by a package for importers, or by its tests")
}

// Importers compile our packages but not their tests, so only test files may import testify.
func TestOnlyTestsDependOnTestify(t *testing.T) {
	adapters, err := fs.Glob(os.DirFS(checkout), "redlock/*/go.mod")
	require.NoError(t, err)
	require.NotEmpty(t, adapters)
	testify := regexp.MustCompile(`(?m)^github\.com/stretchr/testify\b.*`)

	for _, goMod := range append(adapters, "go.mod") {
		t.Run(goMod, func(t *testing.T) {
			packages := listDependencies(t, filepath.Dir(goMod), "./...")

			require.Contains(t, packages, "quorumlock/redlock\n", "the list must include the lock")
			assert.Empty(t, testify.FindAllString(packages, -1), "imported by a file that is not a test")
		})
	}
}

// The machinery of the properties and of simtest is test code, although it is not in test files. Any
// dependency on it would start with an import from outside, so it is enough to check the imports.
func TestOnlyTestsDependOnTestMachinery(t *testing.T) {
	const module = "github.com/quorumlock/quorumlock/"
	imports := importsOutsideTests(t)
	require.Contains(t, imports["cmd/chaos/main.go"], module+"chaos/cli", "the list must include the commands")

	for _, machinery := range []string{"chaos/internal/property/", "redlock/internal/simtest/internal/"} {
		t.Run(machinery, func(t *testing.T) {
			var importers []string
			for file, packages := range imports {
				for _, imported := range packages {
					if strings.HasPrefix(imported+"/", module+machinery) && !strings.HasPrefix(file, machinery) {
						importers = append(importers, file+" imports "+imported)
					}
				}
			}

			assert.Empty(t, importers, "only test files may import these packages")
		})
	}
}

// Whatever can be imported may be, and then cannot change freely.
func TestHarnessExportsOnlyItsScenarioLanguageAndItsCommand(t *testing.T) {
	importable := map[string]bool{}
	for file := range importsOutsideTests(t) {
		inHarness := strings.HasPrefix(file, "chaos/") && !strings.HasPrefix(file, "chaos/peers/")
		if inHarness && !strings.Contains(file, "/internal/") {
			importable[path.Dir(file)] = true
		}
	}

	assert.Equal(t, map[string]bool{"chaos": true, "chaos/cli": true}, importable)
}

// importsOutsideTests returns the imports of each Go file that is not a test, by its path in the
// checkout. It parses the files, because go list sees only one module, system and set of build tags.
func importsOutsideTests(t *testing.T) map[string][]string {
	t.Helper()
	imports := map[string][]string{}
	err := fs.WalkDir(os.DirFS(checkout), ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.Name() == "testdata":
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}

		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(checkout, path), nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		imports[path] = nil // a file without imports is listed too
		for _, spec := range file.Imports {
			imports[path] = append(imports[path], strings.Trim(spec.Path.Value, `"`))
		}
		return nil
	})
	require.NoError(t, err)
	return imports
}

// listDependencies returns the output of go list -deps in a folder of the checkout.
func listDependencies(t *testing.T, folder string, args ...string) string {
	t.Helper()
	testenv.DependsOnPackages(t, filepath.Join(checkout, folder), args...)
	list := exec.Command("go", append([]string{"list", "-buildvcs=false", "-deps"}, args...)...)
	list.Dir = filepath.Join(checkout, folder)
	out, err := list.CombinedOutput()
	require.NoError(t, err, "go list:\n%s", out)
	return string(out)
}
