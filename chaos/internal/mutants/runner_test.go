//go:build long && !full && !race

package mutants_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// crash matches the output of a test that has panicked or timed out, or whose script has raised an
// error. Such a failure would not show that the test checks what the mutant breaks.
var crash = regexp.MustCompile(`(?m)^panic: .*|.*(user_script|\.lua:\d|<string>:\d).*`)

// A mutantRunner runs the tests that mutants name, with one subtest for each mutant. It needs no mutex,
// because a subtest adds to the maps before it starts to run in parallel.
type mutantRunner struct {
	// sharedDir creates a folder that outlives the subtests.
	sharedDir func() string

	// binaries holds the compiled tests, by their package's folder.
	binaries map[string]testBinary

	// unmutated holds each test's output without a mutant.
	unmutated map[string]string
}

func newMutantRunner(t *testing.T) *mutantRunner {
	return &mutantRunner{sharedDir: t.TempDir, binaries: map[string]testBinary{}, unmutated: map[string]string{}}
}

// binary returns the tests of the package in dir. The first time, it calls build to compile them.
func (r *mutantRunner) binary(dir string, build func(outDir string) (path string)) testBinary {
	if _, ok := r.binaries[dir]; !ok {
		r.binaries[dir] = testBinary{path: build(r.sharedDir()), dir: dir}
	}
	return r.binaries[dir]
}

// assertCatches checks that a test passes, and that it fails once env selects a mutant. It marks t as parallel.
func (r *mutantRunner) assertCatches(t *testing.T, binary testBinary, test, about string, env ...string) {
	t.Helper()
	if r.unmutated[test] == "" {
		r.unmutated[test] = binary.run(t, test)
	}
	require.Contains(t, r.unmutated[test], "--- PASS: "+test+" ", "without the mutant")
	t.Parallel()

	out := binary.run(t, test, env...)

	assert.Contains(t, out, "--- FAIL: "+test+" ", "the mutant was not caught: %s", about)
	assert.Empty(t, crash.FindString(out), "the test must fail by an assertion")
}

// A testBinary is the compiled tests of the package in dir.
type testBinary struct{ path, dir string }

// run runs one test, and returns its output.
func (b testBinary) run(t *testing.T, test string, env ...string) string {
	t.Helper()
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^") + "$"
	cmd := exec.CommandContext(t.Context(), b.path, "-test.run", pattern, "-test.v", "-test.timeout=5m")
	cmd.Dir = filepath.Join(root, b.dir)
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1") // the parallel subtests already use every processor
	cmd.Env = append(cmd.Env, env...)
	out, err := cmd.CombinedOutput()
	require.NotEmpty(t, out, "%v: %v", cmd, err)
	return string(out)
}
