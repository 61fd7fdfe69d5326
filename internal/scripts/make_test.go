//go:build unix

package scripts

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

func TestMakePassesEachValueAsOneArgument(t *testing.T) {
	const value = `redis://:it's "a, b"; (c)@127.0.0.1` // no $, which make itself expands
	variablesByTarget := map[string]string{
		"chaos":  "NODES SCENARIO SCHEME GUARD RESOURCE LOCK PEERS PAUSES TTL",
		"odds":   "PRESET LEASE PAUSES",
		"play":   "PLAN",
		"replay": "PLAN SCHEME FAULT GUARD SEED",
		"search": "SCHEME FAULT GUARD WORKLOAD SCHEDULES TIME SEED SHARD",
		"soak":   "MINUTES NODES SCHEME GUARD CLIENTS SEED",
	}
	t.Setenv("REDLOCK_REDIS_IMAGE", "unused") // keeps make soak from building an image

	for target, variables := range variablesByTarget {
		for variable := range strings.FieldsSeq(variables) {
			t.Run(target+"/"+variable, func(t *testing.T) {
				assert.Contains(t, harnessArguments(t, target, variable+"="+value), value)
			})
		}
	}
}

func TestMakePassesAnEmptyPlanOn(t *testing.T) {
	assert.Equal(t, []string{"replay", ""}, harnessArguments(t, "replay", "PLAN= "))
	assert.Contains(t, harnessArguments(t, "play", "PLAN="), "")
	assert.NotContains(t, harnessArguments(t, "play"), "")
}

func TestMakeChaosRunsAllOnlyIfAnArgumentAsksForIt(t *testing.T) {
	t.Setenv("ALL", "1") // another program's variable

	for _, value := range []string{"1", "yes", "true"} {
		assert.Contains(t, harnessArguments(t, "chaos", "ALL="+value), "--all", value)
	}
	for _, value := range []string{"", "0", "no", "false", "False", "off"} {
		assert.NotContains(t, harnessArguments(t, "chaos", "ALL="+value), "--all", value)
	}
	assert.NotContains(t, harnessArguments(t, "chaos"), "--all")
}

func TestMakeHelpDescribesEachTarget(t *testing.T) {
	makefiles := testenv.ReadPage(t, "../../Makefile").Text + testenv.ReadPage(t, "dev.mk").Text

	help := runMake(t, "help")

	var missing []string
	for _, rule := range regexp.MustCompile(`(?m)^([a-z-]+):`).FindAllStringSubmatch(makefiles, -1) {
		if target := rule[1]; !strings.Contains(help, "\n  "+target+"  ") {
			missing = append(missing, target)
		}
	}
	assert.ElementsMatch(t, []string{"chaos-program", "peers-program"}, missing,
		"only internal targets may lack a ## comment")
}

// In a container, the clone often belongs to another user, so git refuses to read it.
func TestMakeRunsGoInACloneOfAnotherUser(t *testing.T) {
	t.Setenv("GIT_TEST_ASSUME_DIFFERENT_OWNER", "1")
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull) // safe.directory would let git read the clone anyway
	t.Setenv("GIT_CONFIG_NOSYSTEM", "1")
	const usersFlags = "-mod=readonly '-ldflags=-s -w'"
	settings := filepath.Join(t.TempDir(), "env")
	require.NoError(t, os.WriteFile(settings, []byte("GOFLAGS="+usersFlags+"\n"), 0o644))
	tests := []struct {
		name        string
		environment string // the value of GOFLAGS
		goenv       string // the file that go env -w writes
		arguments   []string
	}{
		{name: "flags in the environment", environment: usersFlags},
		{name: "flags from go env -w", goenv: settings},
		{name: "flags as an argument", arguments: []string{"GOFLAGS=" + usersFlags}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Setenv("GOFLAGS", tt.environment)
			t.Setenv("GOENV", tt.goenv)

			// go list asks git about a main package as go build does, but compiles nothing.
			out := runRecipe(t, "go list ./internal/scripts/gotest && go env GOFLAGS", tt.arguments...)

			assert.Contains(t, out, usersFlags)
		})
	}
}

// redlock --version prints the commit that the go command records, for example in make images.
func TestMakeLetsGoRecordTheCommitIfGitReadsTheClone(t *testing.T) {
	if err := exec.Command("git", "rev-parse", "HEAD").Run(); err != nil {
		testenv.Missing(t, "the test needs git and a clone that git can read")
	}
	t.Setenv("GOFLAGS", "-mod=readonly")

	out := runRecipe(t, "go env GOFLAGS")

	assert.NotContains(t, out, "-buildvcs")
}

func TestStepsContinueAfterAFailureAndNameIt(t *testing.T) {
	testenv.DependsOnFiles(t, "steps")

	out, err := exec.CommandContext(t.Context(), "./steps", "first", "false", "second", "true").CombinedOutput()

	assert.EqualError(t, err, "exit status 1")
	assert.Regexp(t, `Summary:\n== first: FAILED in \d+ s\n== second: passed in \d+ s\n$`, string(out))
}

// harnessArguments runs make with args, and returns the arguments that it passes to the harness.
func harnessArguments(t *testing.T, args ...string) []string {
	t.Helper()
	out := t.TempDir()
	printArguments := "#!/bin/sh\nprintf '%s\\n' \"$@\""
	require.NoError(t, os.WriteFile(filepath.Join(out, "chaos"), []byte(printArguments), 0o755))
	printed := runMake(t, append(args, "--assume-old=chaos-program", "--assume-old=peers-program", "OUT="+out)...)
	return strings.Split(strings.TrimSuffix(printed, "\n"), "\n")
}

// runRecipe runs a shell command as the recipe of a new target in the Makefile, and returns its output.
func runRecipe(t *testing.T, command string, args ...string) string {
	t.Helper()
	extra := filepath.Join(t.TempDir(), "extra.mk")
	require.NoError(t, os.WriteFile(extra, []byte("recipe: ; @"+command+"\n"), 0o644))
	return runMake(t, append(args, "-f", "Makefile", "-f", extra, "recipe")...)
}

// runMake runs make in the repository's root, and returns its output.
func runMake(t *testing.T, args ...string) string {
	t.Helper()
	testenv.DependsOnFiles(t, ".", "../../Makefile")

	args = append(args, "--no-print-directory") // make prints it if the tests themselves run under make
	cmd := exec.CommandContext(t.Context(), testenv.Program(t, "make"), args...)
	cmd.Dir = "../.."
	cmd.Env = append(cmd.Environ(), "MAKEFLAGS=") // ignore the variables of an outer make
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "output:\n%s", out)
	return string(out)
}
