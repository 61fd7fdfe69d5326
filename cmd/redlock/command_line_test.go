//go:build unix

package main

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testnet"
)

func TestCommandLineErrorsExitWith64(t *testing.T) {
	env := envWith(testnet.UnusedAddr(t))
	empty := fileWith(t, "# nothing\n\n")

	lines := []string{
		"no-such-command",
		"run",
		"run --key k",
		"run true",
		"run --key k --no-such-flag true",
		"run --key k --ttl x true",
		"run --key k --ttl 1ms true", // the minimum is 10 ms
		"run --key k --wait x true",
		"run --key k --wait -1s true",
		"run --key k --grace 6s true", // more than half of the default lease of 10 s
		"run --key k --grace -1s true",
		"run --key k --min-hold -1s true",
		"lead",
		"lead --key k",
		"lead --key k --limit 1h true", // only run has this flag
		"run --key k --limit 1s true",  // shorter than the lease
		"run --key k --limit -1s true",
		"run --key k --quorum 2 true", // there is only one master
		"run --key k:fence true",      // the suffix is reserved for counters
		"run --key= true",
		"run --key k --masters-file /no/such/file true",
		"run --key k --masters-file EMPTY_FILE true",
		"run --key k --masters-file EMPTY_FILE --masters redis://h true",
		"run --key k --masters http://h true",
		"run --key k --masters redis:h true",
		"run --key k --masters unix://h/path true",
		"run --key k --password-file /no/such/file true",
		"run --key k --password-file /dev/null true",
		"run --key k --tls-ca EMPTY_FILE true",
		"run --key k --tls-cert EMPTY_FILE true",
		"run --key k --tls-cert EMPTY_FILE --tls-key EMPTY_FILE true",
		"status",
		"status a b",
		"status k:fence",
		"doctor x",
		"doctor --ttl 1ms",
		"bench x",
		"bench --clients 0",
		"bench --clients 257",
		"bench --count 0",
		"bench --count 1000001",
		"bench --duration 0",
		"bench --duration 11m",
		"bench --ttl 1ms",
		"revoke",
		"revoke k --slot -1",
		"revoke k --slot 256", // the highest slot is 255
		"revoke k --token 0",
		"revoke k --owner=",
		"revoke {k}:slot:1", // a slot's key instead of a lock name
		"run --key k --stuck-after -1s true",
		"doctor --min-hold 1m",
		"list a b",
		"init x --longest-ttl 1m",
	}
	for _, args := range lines {
		t.Run(args, func(t *testing.T) {
			got := execute(env, strings.Fields(strings.ReplaceAll(args, "EMPTY_FILE", empty))...)

			got.assertExit(t, exitUsage, "redlock: ", "See redlock")
			assert.NotContains(t, got.stderr, "redlock: redlock")
			assert.Empty(t, got.stdout)
		})
	}
}

func TestStatusWithoutMastersIsAUsageError(t *testing.T) {
	execute(os.Environ(), "status", "k").assertExit(t, exitUsage, "no masters: use --masters")
}

func TestStatusInsideAJobSaysWhyItHasNoMasters(t *testing.T) {
	execute([]string{grantsVar + "=outer"}, "status", "k").assertExit(t, exitUsage, "the enclosing redlock removes "+mastersVar)
}

func TestHelpHasExamplesAndFitsATerminal(t *testing.T) {
	const maxColumns = 130

	for _, command := range []string{"", "run", "lead", "status", "doctor", "bench"} {
		t.Run("redlock "+command, func(t *testing.T) {
			got := execute(nil, strings.Fields(command+" --help")...)

			got.assertExit(t, 0)
			assert.Empty(t, got.stderr)
			assert.Contains(t, got.stdout, "Examples:")

			for line := range strings.SplitSeq(got.stdout, "\n") {
				assert.LessOrEqual(t, len(line), maxColumns, line)
			}
		})
	}
}

func TestVersionAndCompletionPrintToStandardOutput(t *testing.T) {
	for _, line := range []string{"--version", "completion bash", "completion zsh", "completion fish"} {
		t.Run(line, func(t *testing.T) {
			got := execute(nil, strings.Fields(line)...)

			got.assertExit(t, 0)
			assert.NotEmpty(t, got.stdout)
			assert.Empty(t, got.stderr)
		})
	}
}

// By default, the grace period is a quarter of the lease, and the wait is 30 s, or zero with --skip-if-held.
func TestRunDerivesTheGraceAndTheWaitFromOtherFlags(t *testing.T) {
	tests := []struct {
		flags, wantGrace, wantWait string
	}{
		{flags: "--ttl=1m", wantGrace: "15s", wantWait: "30s"},
		{flags: "--ttl=1m --grace=0", wantGrace: "0s", wantWait: "30s"},
		{flags: "--ttl=1m --grace=30s", wantGrace: "30s", wantWait: "30s"},
		{flags: "--ttl=1m --skip-if-held", wantGrace: "15s", wantWait: "0s"},
		{flags: "--ttl=1m --skip-if-held --wait=5s", wantGrace: "15s", wantWait: "5s"},
	}
	for _, tt := range tests {
		t.Run(tt.flags, func(t *testing.T) {
			cmd := runCommand(envWith(testnet.UnusedAddr(t)))
			require.NoError(t, cmd.ParseFlags(strings.Fields("--key=k "+tt.flags)))

			// The flags have their values before redlock looks for the command.
			err := cmd.RunE(cmd, []string{"/no/such/command"})

			require.Equal(t, exitNotFound, exitStatus(err), "error: %v", err)
			assert.Equal(t, tt.wantGrace, cmd.Flag("grace").Value.String())
			assert.Equal(t, tt.wantWait, cmd.Flag("wait").Value.String())
		})
	}
}

// The command does not exist, so looking for it first would give exitNotFound.
func TestRunRefusesConflictingFlagsBeforeItLooksForTheCommand(t *testing.T) {
	conflicts := map[string]string{
		"grace above half of the lease": "--ttl=1m --grace=31s",
		"minimum hold for a reader":     "--ttl=1m --shared --min-hold=1m",
	}
	for name, flags := range conflicts {
		t.Run(name, func(t *testing.T) {
			cmd := runCommand(envWith(testnet.UnusedAddr(t)))
			require.NoError(t, cmd.ParseFlags(strings.Fields("--key=k "+flags)))

			err := cmd.RunE(cmd, []string{"/no/such/command"})

			assert.Equal(t, exitUsage, exitStatus(err), "error: %v", err)
		})
	}
}

func TestUnlockAndReleaseSuggestRevoke(t *testing.T) {
	for _, line := range []string{"unlock", "release", "unlock report", "release --key report"} {
		execute(nil, strings.Fields(line)...).assertExit(t, exitUsage, "Did you mean this?", "revoke")
	}
}
