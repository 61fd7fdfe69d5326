//go:build unix

package main

import (
	"fmt"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A writer is a leader's job that runs runWriter.
type writer struct {
	leader *process
	term   int64 // the leader's fencing token
	pid    int
	keeper int // the process ID of the job's parent, which redlock starts to supervise the job
}

// awaitWriter waits until p becomes the leader, and returns its job.
func awaitWriter(p *process) writer {
	p.t.Helper()
	w := writer{leader: p}
	line, _ := p.nextLine()
	_, err := fmt.Sscan(line, &w.term, &w.pid, &w.keeper)
	require.NoError(p.t, err, "the writer's first line is %q", line)
	return w
}

// These are the lines that runWriter prints after a write.
const (
	writeAccepted = "write accepted"
	writeStale    = "stale token"
)

// requireWrite makes the writer write, resuming it if it is stopped, and checks the outcome.
func (w writer) requireWrite(outcome string) {
	w.leader.t.Helper()
	require.NoError(w.leader.t, syscall.Kill(w.pid, syscall.SIGCONT))
	w.leader.requireLine(outcome)
}

func TestLeadReplacesALeaderThatIsStopped(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 5)
	lead := func(ttl string) *process {
		return startRedlock(t, c.env(),
			"lead", "--key", "k", ttl, "--", testBinary(t), writerJob, c.masters[0].Addr())
	}

	// Process a leads first. Its job writes to a guarded value, which refuses the tokens of earlier terms.
	a := lead(shortTTL)
	first := awaitWriter(a)
	first.requireWrite(writeAccepted)

	// All of a's processes stop, so its lease expires and b takes over.
	b := lead("--ttl=1m")
	a.signal(syscall.SIGSTOP)
	require.NoError(t, syscall.Kill(first.keeper, syscall.SIGSTOP))
	require.NoError(t, syscall.Kill(first.pid, syscall.SIGSTOP))
	second := awaitWriter(b)
	second.requireWrite(writeAccepted)
	first.requireWrite(writeStale) // the job resumes before redlock can terminate it

	// When a resumes, it terminates its job and stands by.
	require.NoError(t, syscall.Kill(first.keeper, syscall.SIGCONT))
	a.signal(syscall.SIGCONT)
	eventually(t, "the first leader's command has exited", func() bool {
		return syscall.Kill(first.pid, 0) == syscall.ESRCH
	})
	second.requireWrite(writeAccepted)

	// When b exits, a leads again.
	b.signal(syscall.SIGTERM)
	b.wait().assertExit(t, exitSIGTERM)

	third := awaitWriter(a)
	assert.Greater(t, second.term, first.term)
	assert.Greater(t, third.term, second.term)

	a.signal(syscall.SIGTERM)
	a.wait().assertExit(t, exitSIGTERM, "was lost before the command exited", "waiting to become the leader again")
}

func TestLeadStartsTheCommandAgainWhenTheMastersAreBack(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 5)
	p := startRedlock(t, c.env(), "lead", "--key", "k", shortTTL, "--", testBinary(t), politeJob)
	p.requireLine("started")

	loseQuorum(c)
	p.requireLine("received terminated")

	for _, master := range majority {
		require.NoError(t, c.masters[master].Restart(bounded(t)))
	}
	p.requireLine("started")

	p.signal(syscall.SIGINT)
	p.requireLine("received interrupt")
	p.wait().assertExit(t, exitChildInterrupted, "connection refused", "waiting to become the leader again")
}

// Lead stands by again after losing its lock, but not if its command merely exits with the status for a lost lock.
func TestLeadExitsWithItsCommand(t *testing.T) {
	c := startMasters(t, 3)

	for _, status := range []int{0, 7, exitLockLost} {
		t.Run(fmt.Sprint("status ", status), func(t *testing.T) {
			got := execute(c.env(), "lead", "--key", "k", longTTL, "--", "sh", "-c", fmt.Sprint("exit ", status))

			got.assertExit(t, status)
		})
	}

	c.waitUntilFree("k")
}

// No extension of the long lease is due, so only the release finds the loss. Lead would usually stand by again, but
// the signal has asked it to exit.
func TestLeadExitsOnASignalAfterLosingItsLock(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 3)
	p := startRedlock(t, c.env(), "lead", "--key", "k", longTTL, "--", testBinary(t), politeJob)
	p.requireLine("started")

	c.do("SET k other")
	p.signal(syscall.SIGTERM)

	p.wait().assertExit(t, exitLockLost, `lock "k" was lost before the command exited`)
}

// The stubborn job survives SIGTERM, which leaves the test up to 6 s of grace to send its own signal.
func TestLeadExitsOnASignalDuringTheGracePeriod(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 3)
	p := startRedlock(t, c.env(),
		"lead", "--key", "k", "--ttl=12s", "--grace=6s", "--", testBinary(t), stubbornJob)
	p.requireLine("started")

	c.do("SET k other")
	p.requireLine("received terminated") // redlock has found the loss

	p.signal(syscall.SIGINT)
	p.wait().assertExit(t, exitLockLost)
}

func TestLeadOutlastsWrongPermissionsAndFollowsARenewedPassword(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name          string
		aclRules      string // these lock the leader out
		validPassword string // after the rules have been applied
		wantMessage   string
	}{
		{
			name:          "permission",
			aclRules:      "-@scripting",
			validPassword: "old",
			wantMessage:   "a permission required for locking",
		},
		{name: "password", aclRules: "resetpass >new", validPassword: "new", wantMessage: "password"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			c := startServers(t, 1)
			c.do("ACL SETUSER leader on >old ~* &* +@all")
			passwordFile := fileWith(t, "old")
			p := startRedlock(t, envWith(c.urlsAs("leader")...),
				"lead", "--key=k", shortTTL, "--password-file", passwordFile, testBinary(t), politeJob)
			p.requireLine("started")

			// The leader loses its access, and therefore its lock.
			c.do("ACL SETUSER leader " + tt.aclRules)
			c.do("CLIENT KILL USER leader")
			p.requireLine("received terminated")

			// It keeps trying, as a new entry in the log of refusals shows.
			c.do("ACL LOG RESET")
			eventually(t, "the master has refused another attempt", func() bool {
				return len(c.masters[0].Client().ACLLog(bounded(t), 1).Val()) > 0
			})

			// It leads again once it has both its permissions and the valid password.
			c.do("ACL SETUSER leader +@all")
			require.NoError(t, os.WriteFile(passwordFile, []byte(tt.validPassword), 0o600))
			p.requireLine("started")

			p.signal(syscall.SIGINT)
			p.wait().assertExit(t, exitChildInterrupted, tt.wantMessage)
		})
	}
}
