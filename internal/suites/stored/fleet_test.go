//go:build unix && outside

package stored

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

// job logs when it enters and leaves the lock. $1 is "writer" or "reader". A writer also adds 1 to a
// guarded file, with the redlock command in $2.
const job = `
echo "enter $1 $REDLOCK_TOKEN" >>log
if [ "$1" = writer ]; then
	count=$("$2" read count)
	"$2" write count -- echo $((count + 1))
fi
sleep 0.02
echo "leave $1 $REDLOCK_TOKEN" >>log
`

// During a rolling upgrade, some machines run the last release, and the others run the checkout.
func TestMixedFleetHasNoOverlapAndRisingTokens(t *testing.T) {
	const runs = 10 // on each machine
	roles := []string{"writer", "writer", "reader"}
	all := takeMasters(t)
	commands := []string{
		BuildLastRelease(t, ".", "./cmd/redlock") + "/redlock",
		buildCheckout(t, "./cmd/redlock") + "/redlock",
	}
	t.Setenv("REDLOCK_MASTERS", strings.Join(masterstest.URLs(all, ""), ","))

	// The counter is ahead of the clocks, so tokens rise only if both releases use it.
	for _, m := range all {
		masterstest.Do(t, m.Client(), "SET", "{job}:fence", storedToken)
	}
	ctx, dir := testenv.Bounded(t), t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "count"), []byte("0\n"), 0o600))

	var machines sync.WaitGroup
	for _, command := range commands {
		for _, role := range roles {
			machines.Go(func() {
				for range runs {
					cmd := exec.CommandContext(ctx, command, "run", "--key", "job", "--ttl", "10m", "--wait", "forever",
						fmt.Sprint("--shared=", role == "reader"), "--", "sh", "-ec", job, "job", role, command)
					cmd.Dir = dir
					out, err := cmd.CombinedOutput()
					assert.NoError(t, err, "%s as %s:\n%s", command, role, out)
				}
			})
		}
	}
	machines.Wait()

	grants := requireSafe(t, readFile(t, filepath.Join(dir, "log")))
	assert.Equal(t, map[string]int{"writer": 4 * runs, "reader": 2 * runs}, grants)
	assert.Equal(t, fmt.Sprintln(grants["writer"]), readFile(t, filepath.Join(dir, "count")))
}

// requireSafe checks mutual exclusion and token order in the jobs' log. It returns the number of
// grants for each role.
func requireSafe(t *testing.T, log string) (grants map[string]int) {
	grants, inside := map[string]int{}, map[string]int{}
	largest, lastWriter := storedToken, storedToken
	for line := range strings.Lines(log) {
		var event, role string
		var token redlock.Token
		_, err := fmt.Sscan(line, &event, &role, &token)
		require.NoError(t, err, line)
		if event == "leave" {
			inside[role]--
			continue
		}

		about := fmt.Sprintf("at %q in this log:\n%s", line, log)
		require.Zero(t, inside["writer"], "overlap with a writer %s", about)
		require.Greater(t, token, lastWriter, about) // readers may share a token
		if role == "writer" {
			require.Zero(t, inside["reader"], "overlap with a reader %s", about)
			require.Greater(t, token, largest, about)
			lastWriter = token
		}
		largest = max(largest, token)
		inside[role]++
		grants[role]++
	}
	return grants
}
