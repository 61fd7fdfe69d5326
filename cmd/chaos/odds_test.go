//go:build unix

package main

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/quorumlock/quorumlock/chaos/odds"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestCommandsNameTheFlagOfAnInvalidNumber(t *testing.T) {
	for _, cmd := range []*cobra.Command{oddsCommand(), runCommand()} {
		cmd.SetArgs([]string{"--round-trip", "2"})
		cmd.SilenceUsage, cmd.SilenceErrors = true, true
		if err := cmd.ExecuteContext(t.Context()); err == nil || !strings.Contains(err.Error(), `round-trip: "2" has no unit`) {
			t.Errorf("%s: %v", cmd.Name(), err)
		}
	}
}

func TestMakePassesTheNumbersOfItsCommandLineOnly(t *testing.T) {
	testenv.Program(t, "make")
	dryRun := func(env []string, args ...string) string {
		cmd := exec.CommandContext(t.Context(), "make", append([]string{"-n", "-C", "../.."}, args...)...)
		cmd.Env = append(append(os.Environ(), "MAKEFLAGS="), env...)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return string(out)
	}
	variables := []string{"PRESET=7"}
	for _, f := range odds.Fields() {
		variables = append(variables, strings.ToUpper(strings.ReplaceAll(f.Key, "-", "_"))+"=7")
	}
	for _, target := range []string{"odds", "chaos"} {
		assertContainsAll(t, dryRun([]string{"LEASE=1s"}, "TTL=60s", target), "--lease '60s'")
		assertContainsAll(t, dryRun(nil, "TTL=60s", "LEASE=1s", target), "--lease '1s'", "LEASE overrides TTL")
		if inherited := dryRun([]string{"TTL=60s"}, target); strings.Contains(inherited, "--lease") {
			t.Errorf("make %s takes TTL from the environment:\n%s", target, inherited)
		}
		given, inherited := dryRun(nil, append(variables, target)...), dryRun(variables, target)
		for _, f := range append(odds.Fields(), odds.Field{Key: odds.PresetKey}) {
			if flag := "--" + f.Key + " '7'"; !strings.Contains(given, flag) || strings.Contains(inherited, flag) {
				t.Errorf("make %s, %s:\n%s\n%s", target, flag, given, inherited)
			}
		}
	}
}

func TestOddsExplainsAPausePastTheLeaseThatCausesNoDoubleRun(t *testing.T) {
	for args, want := range map[string]bool{"--preset cron": true, "--preset cron --pause 1s": false, "--preset leader": false} {
		printed, err := runOdds(t, args)
		testenv.NoError(t, err)
		if strings.Contains(printed, "The paused holder does lose its lease.") != want {
			t.Errorf("%s: want the explanation: %v, got:\n%s", args, want, printed)
		}
	}
}

func runOdds(t *testing.T, args string) (string, error) {
	var out strings.Builder
	cmd := oddsCommand()
	cmd.SetArgs(strings.Fields(args))
	cmd.SetOut(&out)
	cmd.SilenceUsage, cmd.SilenceErrors = true, true
	err := cmd.ExecuteContext(t.Context())
	return strings.Join(strings.Fields(out.String()), " "), err
}

func TestOddsLetsOnlyGivenFlagsChangeAPreset(t *testing.T) {
	out, err := runOdds(t, "--preset leader --clients 9 --go-on two")
	const numbers = "The lease is 15 s, and a round trip takes 2 ms. There is one leader. There are 9 clients"
	if err != nil || !strings.Contains(out, "VERDICT: Redlock on five masters.") || !strings.Contains(out, numbers) {
		t.Errorf("%v: %s", err, out)
	}
}

func TestOddsBeginsWithItsVerdict(t *testing.T) {
	for args, want := range map[string]string{
		"--data database": `^VERDICT: No Redis: use optimistic locking, or the database's own lock\.`,
		"--data no --go-on no --restarts-per-year 2": `^VERDICT: One Redis\. .* by lease .* Set on the servers: .* -- \./job$`,
	} {
		if out, err := runOdds(t, args); err != nil || !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("%s: %v: %s", args, err, out)
		}
	}
}

func TestOddsAdvisesForAbsurdSizesAndRefusesToSimulateThem(t *testing.T) {
	const absurd = "--clients 200 --rate 450/s --work 1ms --round-trip 0.5ms --lease 1s --outage 1h --pause 1h --restart 1h --down-after 10min"
	if out, err := runOdds(t, absurd); err != nil || !strings.Contains(out, "Double runs") {
		t.Errorf("%v: %s", err, out)
	}
	if _, err := runOdds(t, absurd+" --simulate"); err == nil || !strings.Contains(err.Error(), "too large to simulate") {
		t.Errorf("with --simulate: %v", err)
	}
}
