//go:build full

package change

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

func TestMain(m *testing.M) { os.Exit(masterstest.Main(m)) }

// printedStep matches a step in doctor's output, and captures its masters, quorum and wait.
var printedStep = regexp.MustCompile(
	`(?s)REDLOCK_MASTERS=(?:quorum=\d+,)?(\S+)\s+REDLOCK_QUORUM=(\d+).*?then wait (\w+)`)

// The operator knows only what doctor prints. The clock of the first master is ahead.
func TestFullDoctorStepsKeepAllLocksOnRealServers(t *testing.T) {
	masterstest.NeedClock(t, masters.Process)
	servers := masterstest.Take(t, masters.Process, masterCount, masters.NoPersistence)
	_, err := servers[0].StepClock(testenv.Bounded(t), 3*time.Second)
	require.NoError(t, err)
	urls := func(s Setup) (urls []string) {
		for _, name := range s.Masters {
			urls = append(urls, masterstest.URLs(servers, "")[name[0]-'A'])
		}
		return urls
	}

	command := filepath.Join(t.TempDir(), "redlock")
	require.NoError(t, exec.Command("go", "build", "-buildvcs=false", "-o", command, "../../cmd/redlock").Run())

	trace := &redlock.Trace{OtherList: func(_ string, err error) {
		assert.Fail(t, "false alarm about another list of masters", "%v", err)
	}}
	f := newFleet(50*time.Millisecond, func(s Setup) (client *redlock.Client) {
		testenv.Eventually(t, "the masters answer", func() bool {
			client, err = redlock.Connect(t.Context(), s.Masters, redlock.WithQuorum(s.Quorum), redlock.WithTrace(trace))
			return err == nil
		})
		return client
	})

	f.deploy(Setup{Masters: urls(setups[0]), Quorum: setups[0].Quorum})
	for i, to := range setups[1:] {
		// Ask doctor how to reach the next setup, and follow its steps.
		out, _ := exec.Command(command, "doctor", "--ttl", fleetTTL.String(), "--min-hold", minHold.String(),
			"--masters", strings.Join(urls(setups[i]), ","), "--to", strings.Join(urls(to), ",")).CombinedOutput()
		t.Logf("%s", out)
		steps := printedStep.FindAllStringSubmatch(string(out), -1)
		assert.NotEmpty(t, steps, "steps in doctor's output")

		for _, step := range steps {
			quorum, _ := strconv.Atoi(step[2])
			wait, _ := time.ParseDuration(step[3])
			f.deploy(Setup{Masters: strings.Split(step[1], ","), Quorum: quorum})
			time.Sleep(wait)
		}
	}
	f.stop()

	assert.Empty(t, f.violations)
	assert.Empty(t, f.starved(), "starved locks")
	t.Logf("grants: %v", f.grantCounts)
}
