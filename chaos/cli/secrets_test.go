//go:build unix

package cli

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/internal/testing/testnet"
	"github.com/quorumlock/quorumlock/internal/testing/tier"
)

func TestOutputOmitsThePasswordOfAMisplacedURL(t *testing.T) {
	const secret = "s3cr3t"
	program, err := os.Executable()
	require.NoError(t, err)
	lines := []string{
		"URL", "help URL", "completion URL", "run URL", "run NODES=URL", "run --URL", "list URL", "replay URL", "play URL",
		"run --nodes URL", "soak --nodes=URL,URL", "report URL", "merge URL",
		"run --jobs URL", "run --scenario URL", "run --scheme URL", "run --guard URL", "run --resource URL",
		"search --shard URL", "odds --lease URL", "odds --rate URL", "odds --preset URL",
		"run --verbose=URL", "__complete run --jobs URL x",
	}
	for _, url := range tier.Sample(8, testnet.URLsWithPassword(testnet.Serve(t, testnet.RepeatCommands), secret)) {
		for _, line := range lines {
			cmd := exec.CommandContext(testenv.Bounded(t), program, strings.Fields(strings.ReplaceAll(line, "URL", url))...)
			cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), programVar+"=1")

			output, _ := cmd.CombinedOutput()

			assert.NotEmpty(t, output, line)
			assert.NotContains(t, string(output), secret, line)
		}
	}
}

func TestErrorsKeepAMistypedPlanAndTheExampleURL(t *testing.T) {
	const plan = "redlock client-pause no-guard counter 2x1 15 1@3:pause,1s 2@7:861"
	program, err := os.Executable()
	require.NoError(t, err)

	for want, args := range map[string][]string{
		plan:                           {"replay", plan},
		`"user:..."`:                   {"replay", "user:s3cr3t@a:6379 user:s3cr3t@b:6379"},
		"such as postgres://host/name": {"run", "--resource=x"},
	} {
		cmd := exec.CommandContext(testenv.Bounded(t), program, args...)
		cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), programVar+"=1")

		output, _ := cmd.CombinedOutput()

		assert.Contains(t, string(output), want)
	}
}

func TestRedactionKeepsTheVerdictAfterAnEchoedCommand(t *testing.T) {
	unknown := errors.New("ERR unknown command 'auth', with args beginning with: 's3cr3t'")
	err := endWithVerdict(io.Discard, []string{"./lock"}, report.Results{}, unknown)

	text := redact(err.Error(), nil)

	assert.NotContains(t, text, "s3cr3t")
	assert.Regexp(t, "^NO VERDICT: ", lastLineOf(text))
}
