//go:build long && unix

package stored

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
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
		BuildRelease(t, LastRelease, ".", "./cmd/redlock") + "/redlock",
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

	// The checkout writes last, and the fleet is then rolled back.
	write := func(command string) (links []string) {
		mustRun(t, dir, command, "run", "--key", "job", "--ttl", "10m", "--", "sh", "-ec", job, "job", "writer", command)
		links, err := filepath.Glob(filepath.Join(dir, ".count.fence", "*.draft-holder"))
		require.NoError(t, err)
		return links
	}
	assert.Len(t, write(commands[1]), 1, "the checkout stores its holder")
	assert.Len(t, write(commands[0]), 1, "the last release replaces it with its own")
	assert.Equal(t, fmt.Sprintln(grants["writer"]+2), readFile(t, filepath.Join(dir, "count")))
}

func TestMixedFleetRespectsTheHoldOfAFailedJob(t *testing.T) {
	last := BuildRelease(t, LastRelease, ".", "./cmd/redlock") + "/redlock"
	current := buildCheckout(t, "./cmd/redlock") + "/redlock"
	t.Setenv("REDLOCK_MASTERS", strings.Join(masterstest.URLs(takeMasters(t), ""), ","))
	run := func(command, job string) (status int, output string) {
		cmd := exec.CommandContext(testenv.Bounded(t), command,
			"run", "--key", "job", "--ttl", "10m", "--min-hold", "1h", "--skip-if-held", "--", "sh", "-c", job)
		out, _ := cmd.CombinedOutput()
		return cmd.ProcessState.ExitCode(), string(out)
	}
	status, output := run(current, "exit 3")
	require.Equal(t, 3, status, output)

	for _, command := range []string{current, last} {
		status, output = run(command, "echo ran")
		assert.Equal(t, 75, status, output)
	}
	assert.Contains(t, mustRun(t, ".", last, "status", "job", "--json"), `"finished": true`)

	mustRun(t, ".", last, "revoke", "job", "--finished")
	_, output = run(current, "echo ran")
	assert.Equal(t, "ran\n", output)
}

func TestMixedFleetSharesARedisGuard(t *testing.T) {
	const runs, machinesPerRelease = 10, 2
	all := takeMasters(t)
	urls := masterstest.URLs(all, "")
	source, err := filepath.Abs("testdata/redisguard/main.go")
	require.NoError(t, err)
	last, current := BuildRelease(t, LastRelease, ".", source)+"/main", buildCheckout(t, source)+"/main"
	ctx := testenv.Bounded(t)

	var machines sync.WaitGroup
	for _, program := range slices.Repeat([]string{last, current}, machinesPerRelease) {
		machines.Go(func() {
			for range runs {
				out, err := exec.CommandContext(ctx, program, urls...).CombinedOutput()
				assert.NoError(t, err, "%s:\n%s", program, out)
			}
		})
	}
	machines.Wait()

	// The checkout writes last, the fleet is rolled back, and then it is upgraded again.
	sum := 2 * machinesPerRelease * runs
	for _, program := range []string{current, last, last, current} {
		sum++
		assert.Equal(t, fmt.Sprint(sum), mustRun(t, ".", append([]string{program}, urls...)...))
		hash, err := all[0].Client().HGetAll(ctx, "count").Result()
		require.NoError(t, err)
		assert.Regexp(t, "^"+hash["mark"]+"-", hash["holder"], "each release stores the holder of its token")
	}
}

// Each instance runs two periods, so both releases must run some, and hand over to each other.
func TestMixedFleetRunsEachPeriodOfAJobOnce(t *testing.T) {
	const instancesPerRelease, periodSeconds = 2, 3
	urls := masterstest.URLs(takeMasters(t), "")
	source, err := filepath.Abs("testdata/job/main.go")
	require.NoError(t, err)
	last, current := BuildRelease(t, LastRelease, ".", source)+"/main", buildCheckout(t, source)+"/main"
	ctx := testenv.Bounded(t)

	var mu sync.Mutex
	var runs []int
	var instances sync.WaitGroup
	for _, program := range slices.Repeat([]string{last, current}, instancesPerRelease) {
		instances.Go(func() {
			var log strings.Builder
			cmd := exec.CommandContext(ctx, program, urls...)
			cmd.Stderr = &log
			out, err := cmd.Output()
			assert.NoError(t, err, "%s:\n%s", program, &log)
			assert.NotContains(t, log.String(), "ERROR", program)
			var first, second int
			_, err = fmt.Sscan(string(out), &first, &second)
			assert.NoError(t, err, program)
			mu.Lock()
			defer mu.Unlock()
			runs = append(runs, first, second)
		})
	}
	instances.Wait()

	slices.Sort(runs)
	for i, due := range runs {
		assert.Equal(t, runs[0]+i*periodSeconds, due, "run %d of %v", i, runs)
	}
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
