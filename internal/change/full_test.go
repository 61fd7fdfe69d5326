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

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

func TestMain(m *testing.M) { os.Exit(masterstest.Main(m)) }

// An operator who knows only what doctor prints takes a fleet, a simulated service whose processes compete for
// locks, through all setups.
func TestFullDoctorStepsKeepAllLocksOnRealServers(t *testing.T) {
	const (
		clockLead = fleetTTL + time.Second // of master A, so that waiting for one lease is not enough
		workTime  = 50 * time.Millisecond  // how long a process holds a lock
	)
	masterstest.NeedClock(t, masters.Process)
	servers := masterstest.Take(t, masters.Process, masterCount, masters.NoPersistence)
	_, err := servers[0].StepClock(testenv.Bounded(t), clockLead)
	require.NoError(t, err)
	program := buildRedlock(t)
	f := newFleet(workTime, func(s Setup) *redlock.Client { return connectToServers(t, s) })

	from := withServerURLs(setups[0], servers)
	f.deploy(from)
	for _, next := range setups[1:] {
		to := withServerURLs(next, servers)
		output := runDoctor(t, program, from, to)
		for _, step := range parseDoctorSteps(t, output) {
			f.deploy(step.setup)
			time.Sleep(step.wait)
		}
		from = to
	}
	f.stop()

	assert.Empty(t, f.violations)
	assert.Empty(t, f.starved(), "starved locks")
	t.Logf("grants: %v", f.grantCounts)
}

// buildRedlock builds the redlock command, and returns its path.
func buildRedlock(t *testing.T) string {
	t.Helper()
	testenv.DependsOnPackages(t, ".", "../../cmd/redlock")
	program := filepath.Join(t.TempDir(), "redlock")
	output, err := exec.Command("go", "build", "-buildvcs=false", "-o", program, "../../cmd/redlock").CombinedOutput()
	require.NoError(t, err, "%s", output)
	return program
}

// withServerURLs replaces master A of s with the first server's URL, B with the second one's, and so on.
func withServerURLs(s Setup, servers []*masters.Master) Setup {
	const noCredentials = ""
	all := masterstest.URLs(servers, noCredentials)
	var urls []string
	for _, letter := range s.Masters {
		urls = append(urls, all[letter[0]-'A'])
	}
	return Setup{Masters: urls, Quorum: s.Quorum}
}

// connectToServers returns a client for s. The test fails if that client ever warns of another list of masters.
func connectToServers(t *testing.T, s Setup) (client *redlock.Client) {
	t.Helper()
	trace := &redlock.Trace{OtherList: func(_ string, err error) {
		assert.Fail(t, "false alarm about another list of masters", "%v", err)
	}}
	testenv.Eventually(t, "the masters answer", func() bool {
		var err error
		client, err = redlock.Connect(t.Context(), s.Masters, redlock.WithQuorum(s.Quorum), redlock.WithTrace(trace))
		return err == nil
	})
	return client
}

// runDoctor asks doctor how to change the masters, and returns its output. The exit status is only logged, because
// doctor also complains that these servers have no persistence.
func runDoctor(t *testing.T, program string, from, to Setup) string {
	t.Helper()
	output, err := exec.Command(program, "doctor",
		"--ttl", fleetTTL.String(),
		"--min-hold", minHold.String(),
		"--masters", strings.Join(from.Masters, ","),
		"--to", strings.Join(to.Masters, ","),
	).CombinedOutput()
	t.Logf("doctor (error: %v):\n%s", err, output)
	return string(output)
}

// A doctorStep tells the operator to deploy a setup, and then to wait.
type doctorStep struct {
	setup Setup
	wait  time.Duration
}

// printedStep matches a step in doctor's output, such as:
//
//	REDLOCK_MASTERS=quorum=2,redis://a,redis://b REDLOCK_QUORUM=2
//	... then wait 5s
var printedStep = regexp.MustCompile(`REDLOCK_MASTERS=(?:quorum=\d+,)?(?P<masters>\S+)\s+` +
	`REDLOCK_QUORUM=(?P<quorum>\d+)` +
	`(?s:.*?)then wait (?P<wait>\w+)`)

// parseDoctorSteps returns the steps in doctor's output, which must have at least one.
func parseDoctorSteps(t *testing.T, output string) (steps []doctorStep) {
	t.Helper()
	for _, match := range printedStep.FindAllStringSubmatch(output, -1) {
		urls := strings.Split(match[printedStep.SubexpIndex("masters")], ",")
		quorum, err := strconv.Atoi(match[printedStep.SubexpIndex("quorum")])
		require.NoError(t, err)
		wait, err := time.ParseDuration(match[printedStep.SubexpIndex("wait")])
		require.NoError(t, err)
		steps = append(steps, doctorStep{setup: Setup{Masters: urls, Quorum: quorum}, wait: wait})
	}
	assert.NotEmpty(t, steps, "steps in doctor's output")
	return steps
}
