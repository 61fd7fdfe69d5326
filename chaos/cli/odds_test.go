//go:build unix

package cli

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/odds"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

func TestCommandsNameTheFlagOfAnInvalidNumber(t *testing.T) {
	for _, cmd := range []*cobra.Command{oddsCommand(), runCommand()} {
		t.Run(cmd.Name(), func(t *testing.T) {
			cmd.SetArgs([]string{"--round-trip", "2"})
			cmd.SilenceUsage, cmd.SilenceErrors = true, true

			err := cmd.ExecuteContext(t.Context())

			assert.ErrorContains(t, err, `round-trip: "2" has no unit`)
		})
	}
}

// TTL counts only as an argument of make. It overrides a LEASE in the environment, but not a LEASE argument.
func TestMakeAcceptsTTLAsAnAliasForLease(t *testing.T) {
	testenv.Program(t, "make")

	for _, target := range []string{"odds", "chaos"} {
		t.Run(target, func(t *testing.T) {
			fromArguments := dryRunMake(t, []string{"LEASE=1s"}, "TTL=60s", target)
			overridden := dryRunMake(t, nil, "TTL=60s", "LEASE=1s", target)
			fromEnvironment := dryRunMake(t, []string{"TTL=60s"}, target)

			assert.Contains(t, fromArguments, "--lease '60s'")
			assertContainsAll(t, overridden, "--lease '1s'", "LEASE overrides TTL")
			assert.NotContains(t, fromEnvironment, "--lease")
		})
	}
}

func TestMakePassesOddsVariablesFromArgumentsButNotFromTheEnvironment(t *testing.T) {
	testenv.Program(t, "make")

	// Each flag has a variable, such as ROUND_TRIP for --round-trip. The value 7 is arbitrary.
	variables := []string{"PRESET=7"}
	wantFlags := []string{"--" + odds.PresetKey + " '7'"}
	for _, field := range odds.Fields() {
		name := strings.ToUpper(strings.ReplaceAll(field.Key, "-", "_"))
		variables = append(variables, name+"=7")
		wantFlags = append(wantFlags, "--"+field.Key+" '7'")
	}

	for _, target := range []string{"odds", "chaos"} {
		t.Run(target, func(t *testing.T) {
			fromArguments := dryRunMake(t, nil, append(variables, target)...)
			fromEnvironment := dryRunMake(t, variables, target)

			for _, flag := range wantFlags {
				assert.Contains(t, fromArguments, flag)
				assert.NotContains(t, fromEnvironment, flag)
			}
		})
	}
}

func TestOddsExplainsAPausePastTheLeaseThatCausesNoDoubleRun(t *testing.T) {
	const explanation = "The paused holder does lose its lease."

	tests := []struct {
		name, args      string
		wantExplanation bool
	}{
		{name: "pause past the lease, no double run", args: "--preset cron", wantExplanation: true},
		{name: "pause within the lease", args: "--preset cron --pause 1s", wantExplanation: false},
		{name: "leader election", args: "--preset leader", wantExplanation: false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			out, err := runOdds(t, tt.args)

			require.NoError(t, err)
			if tt.wantExplanation {
				assert.Contains(t, out, explanation)
			} else {
				assert.NotContains(t, out, explanation)
			}
		})
	}
}

// The preset has three clients and a lease of 15 s. --clients overrides the former, but the default of --lease
// must not override the latter.
func TestOddsLetsOnlyGivenFlagsChangeAPreset(t *testing.T) {
	out, err := runOdds(t, "--preset leader --clients 9 --go-on two")

	require.NoError(t, err)
	assert.Contains(t, out, "VERDICT: Redlock on five masters.")
	assert.Contains(t, out, "The lease is 15 s, and a round trip takes 2 ms. There is one leader. There are 9 clients")
}

func TestOddsEndsWithItsVerdict(t *testing.T) {
	tests := []struct{ name, args, want string }{
		{
			name: "data in a database",
			args: "--data database",
			want: `VERDICT: No Redis: use optimistic locking, or the database's own lock\.`,
		},
		{
			name: "no data at stake",
			args: "--data no --go-on no --restarts-per-year 2",
			want: ` by lease .* VERDICT: One Redis\. .* Set on the servers: .* -- \./job$`,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			out, err := runOdds(t, tt.args)

			require.NoError(t, err)
			assert.Regexp(t, tt.want, out)
		})
	}
}

func TestOddsAdvisesForAbsurdSizesAndRefusesToSimulateThem(t *testing.T) {
	const absurd = "--clients 200 --rate 450/s --work 1ms --round-trip 0.5ms --lease 1s " +
		"--outage 1h --pause 1h --restart 1h --down-after 10min"

	out, err := runOdds(t, absurd)
	require.NoError(t, err)
	assert.Contains(t, out, "Double runs")

	_, err = runOdds(t, absurd+" --simulate")
	assert.ErrorContains(t, err, "too large to simulate")
}

// runOdds runs chaos odds, and returns its output on one line, so that line wrapping does not affect the tests.
func runOdds(t *testing.T, args string) (string, error) {
	var out strings.Builder
	cmd := oddsCommand()
	cmd.SetArgs(strings.Fields(args))
	cmd.SetOut(&out)
	cmd.SilenceUsage, cmd.SilenceErrors = true, true
	err := cmd.ExecuteContext(t.Context())
	return strings.Join(strings.Fields(out.String()), " "), err
}

func TestMakeWarnsOnlyOfUnknownVariablesOnItsCommandLine(t *testing.T) {
	testenv.Program(t, "make")
	known := []string{"odds", "GO_ON=yes", "VERSION=v1", "CGO_ENABLED=0", "REDLOCK_X=1", "QUORUMLOCK_X=1", "DOCKER_X=1", "TMPDIR=/tmp"}

	assert.NotContains(t, dryRunMake(t, []string{"GOON=yes"}, known...), "unknown variable")
	for _, typo := range []string{"GOON", "SCENARI", "scenario", "lease", "ttl", "peers", "pauses"} {
		assert.Equal(t, 1, strings.Count(dryRunMake(t, nil, "odds", typo+"=1"), "unknown variable "+typo), typo)
	}
	assert.NotContains(t, dryRunMake(t, nil, "odds", "TTL=5s", "ttl=7h", "pauses=7h"), "7h", "a typo must not reach the command")
}

// dryRunMake returns the commands that make would run with this environment and these arguments.
func dryRunMake(t *testing.T, env []string, args ...string) string {
	t.Helper()
	testenv.DependsOnFiles(t, "../../Makefile", "../../internal/scripts")
	cmd := exec.CommandContext(t.Context(), "make", append([]string{"-n", "-C", "../.."}, args...)...)
	cmd.Env = append(append(os.Environ(), "MAKEFLAGS="), env...)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "output:\n%s", out)
	return string(out)
}
