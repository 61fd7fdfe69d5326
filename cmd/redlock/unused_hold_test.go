//go:build unix

package main

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testing/testnet"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// A minimum hold keeps a lock on the masters after its release. If redlock may have left long-lived keys for a job
// that never started, it waits up to 10 s (redlock.DefaultTTL) for their removal. After that, it prints a command
// with which the operator can remove them, usually a "redlock revoke" line.

// dailyRunner returns the runner of a daily job, with a minimum hold of 22 hours, and its standard error. The flags
// select the masters.
func dailyRunner(t *testing.T, key string, flags ...string) (*runner, *strings.Builder) {
	t.Helper()
	r := &runner{
		key:     key,
		ttl:     redlock.DefaultTTL,
		minHold: 22 * time.Hour,
		kind:    kindFlags{slots: 1},
		cobra:   new(cobra.Command),
		clock:   clock.Runtime(),
	}
	printed := new(strings.Builder)
	r.cobra.SetErr(printed)
	r.masters.addTo(r.cobra)
	require.NoError(t, r.cobra.ParseFlags(flags))
	return r, printed
}

// If a job never started, its minimum hold would block the other machines for nothing. The runner tries to drop the
// hold, and tells the operator how to revoke it if the masters stay down.
func TestRunNamesOnlyAHoldThatItCannotDrop(t *testing.T) {
	tests := []struct {
		name        string
		outage      time.Duration
		wantWarning bool
	}{
		{name: "short outage", outage: 3 * time.Second, wantWarning: false},
		{name: "long outage", outage: time.Minute, wantWarning: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks := redlocktest.New(t)
				r, printed := dailyRunner(t, "k")
				l, err := locks.Acquire(t.Context(), "k", redlock.WithMinHold(r.minHold))
				require.NoError(t, err)
				r.lastToken.Store(l.Token())
				locks.Stop(0, 1, 2) // three of five masters
				defer time.AfterFunc(tt.outage, func() { locks.Start(0, 1, 2) }).Stop()

				// The runner takes these steps when it cannot start its job.
				l.CancelMinHold()
				l.Release(t.Context())
				r.dropUnusedHold(locks.Client, nil)

				advice := fmt.Sprintf("redlock revoke k --token %d --dead-at-my-risk", l.Token())
				assertContainsIf(t, tt.wantWarning, printed.String(), advice)
				if !tt.wantWarning {
					_, err = locks.NewClient().TryAcquire(t.Context(), "k")
					assert.NoError(t, err, "the hold must be gone")
				}
			})
		})
	}
}

func TestRevokeLineIsShellQuotedAndOmitsThePassword(t *testing.T) {
	tests := []struct{ name, key, flag, want string }{
		{
			name: "quoting",
			key:  "it's",
			flag: "--masters-file=/a b",
			want: `redlock revoke 'it'\''s' --token 7 --dead-at-my-risk --masters-file '/a b'`,
		},
		{
			name: "name with a dash",
			key:  "-k",
			flag: "--quorum=4",
			want: "redlock revoke --token 7 --dead-at-my-risk --quorum 4 -- -k",
		},
		{
			name: "password",
			key:  "k",
			flag: "--masters=redis://:secret@a",
			want: "redlock revoke k --token 7 --dead-at-my-risk    # with the same masters in REDLOCK_MASTERS",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r, _ := dailyRunner(t, tt.key, tt.flag)

			assert.Equal(t, tt.want, r.revokeLine(7))
		})
	}
}

func TestRevokeLineCancelsOnlyItsOwnHold(t *testing.T) {
	c := startMasters(t, 3)
	r, _ := dailyRunner(t, "k", "--masters", strings.Join(c.urls(), ","))
	dead := c.acquire("k", redlock.WithMinHold(r.minHold))
	line := strings.Fields(r.revokeLine(dead.Token()))[1:] // without the leading "redlock"

	// The line has --dead-at-my-risk, which conflicts with --finished.
	execute(nil, append(line, "--finished")...).assertExit(t, exitUsage, "cannot be used with --finished")

	// As printed, the line removes the hold.
	execute(nil, line...).assertExit(t, 0, "gone")

	// Running the same line again does not affect the next holder.
	next := c.acquire("k")
	execute(nil, line...).assertExit(t, 0, "nothing to revoke")
	require.NoError(t, next.Extend(bounded(t)))
}

// A master that does not reply may still have set the key. That needs no warning if the master returns, or the key
// expires, within the 10 s.
func TestRunNamesWhatAFailedAttemptMayHaveLeft(t *testing.T) {
	tests := map[string]struct {
		ttl, outage time.Duration
		kind        kindFlags
		want        string // the advised command, or empty if the runner must print nothing
	}{
		"a long lease": {
			ttl:    time.Hour,
			outage: time.Minute,
			kind:   kindFlags{slots: 1},
			want:   "redlock revoke k --owner web --all --dead-at-my-risk",
		},
		"slots": {
			ttl:    time.Hour,
			outage: time.Minute,
			kind:   kindFlags{slots: 3},
			want:   "redlock revoke k --owner web --all --dead-at-my-risk",
		},
		"a reader": {
			ttl:    time.Hour,
			outage: time.Minute,
			kind:   kindFlags{slots: 1, shared: true},
			want:   "redis-cli DEL k", // a revocation cannot shorten a reader's lease
		},
		"a short outage": {ttl: time.Hour, outage: 8 * time.Second, kind: kindFlags{slots: 1}, want: ""},
		"a short lease":  {ttl: redlock.DefaultTTL, outage: time.Minute, kind: kindFlags{slots: 1}, want: ""},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, printed := dailyRunner(t, "k")
				r.ttl = tt.ttl
				r.minHold = 0
				r.kind = tt.kind
				r.owner = "web"
				r.started = true // skips the startup check of the masters
				r.masters.env = envWith("redis://a")
				opts, err := r.options()
				require.NoError(t, err)
				locks := redlocktest.New(t, append(opts, redlock.WithMasterTimeout(time.Second))...)
				locks.Stop(0, 1, 2) // three of five masters
				defer time.AfterFunc(tt.outage, func() { locks.Start(0, 1, 2) }).Stop()

				err = r.run(locks.Client, nil)

				assert.Equal(t, exitNoQuorum, exitStatus(err), "error: %v", err)
				if tt.want == "" {
					assert.Empty(t, printed.String())
				} else {
					assert.Contains(t, printed.String(), tt.want)
				}
			})
		})
	}
}

// The master grants the lock, but the connection breaks before the reply, and the retry cannot connect.
func TestRunWarnsOfAGrantWhoseReplyWasLost(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 1)
	front, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	isGranted := func() bool { return c.masters[0].Client().Exists(t.Context(), "k").Val() == 1 }
	relay := testnet.RelayTo(c.masters[0].Addr())
	testnet.ServeOn(t, front, func(conn net.Conn) { relay(replyLosingConn{conn, front, isGranted}) })
	idle, err := net.Dial("tcp", front.Addr().String()) // reserves the port after the listener has closed
	require.NoError(t, err)
	defer idle.Close()

	got := execute(envWith("redis://"+front.Addr().String()), "run", "--key=k", "--wait=0", "--ttl=1h", "true")

	got.assertExit(t, exitNoQuorum, `may keep lock "k"`)
}

// A replyLosingConn closes itself and its listener instead of writing a reply, once fails returns true.
type replyLosingConn struct {
	net.Conn
	listener net.Listener
	fails    func() bool
}

func (c replyLosingConn) Write(reply []byte) (int, error) {
	if c.fails() {
		c.listener.Close()
		c.Close()
	}
	return c.Conn.Write(reply)
}

func TestRunWarnsOfNoHoldIfTheMasterRefusesWrites(t *testing.T) {
	t.Parallel()
	causes := map[string]string{"maxmemory 1": "OOM", "min-replicas-to-write 1": "NOREPLICAS"}
	for setting, cause := range causes {
		t.Run(setting, func(t *testing.T) {
			env := envWith("redis://" + startConfigured(t, setting))

			got := execute(env, "run", "--key=k", "--min-hold=30s", "--skip-if-held", "--wait=1s", "--ttl=30s", "true")

			got.assertExit(t, exitNoQuorum, cause)
			assert.NotContains(t, got.String(), "revoke")
		})
	}
}
