//go:build unix

package main

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// dailyRunner returns a runner with a long hold and these flags for the masters, and what it prints.
func dailyRunner(t *testing.T, key string, flags ...string) (*runner, *strings.Builder) {
	r := &runner{key: key, ttl: redlock.DefaultTTL, minHold: 22 * time.Hour, kind: kindFlags{slots: 1}, cobra: new(cobra.Command)}
	printed := new(strings.Builder)
	r.cobra.SetErr(printed)
	r.masters.addTo(r.cobra)
	must(t, r.cobra.ParseFlags(flags))
	return r, printed
}

func TestRunNamesOnlyAHoldThatItCannotDrop(t *testing.T) {
	for outage, warns := range map[time.Duration]bool{3 * time.Second: false, time.Minute: true} {
		synctest.Test(t, func(t *testing.T) {
			locks := redlocktest.New(t)
			r, printed := dailyRunner(t, "k")
			l, err := locks.Acquire(t.Context(), "k", redlock.WithMinHold(r.minHold))
			must(t, err)
			r.lastToken.Store(l.Token())
			locks.Stop(0, 1, 2)
			defer time.AfterFunc(outage, func() { locks.Start(0, 1, 2) }).Stop()
			l.CancelMinHold()
			l.Release(t.Context())
			r.dropUnusedHold(locks.Client, nil)
			if line := fmt.Sprintf("redlock revoke k --token %d --dead-at-my-risk", l.Token()); strings.Contains(printed.String(), line) != warns {
				t.Errorf("after an outage of %v: %q", outage, printed)
			}
			if !warns {
				_, err = locks.NewClient().TryAcquire(t.Context(), "k")
				must(t, err)
			}
		})
	}
}

func TestRevokeLineSuitsAShellAndHasNoPassword(t *testing.T) {
	for _, test := range []struct{ key, flag, want string }{
		{"it's", "--masters-file=/a b", `redlock revoke 'it'\''s' --token 7 --dead-at-my-risk --masters-file '/a b'`},
		{"-k", "--quorum=4", "redlock revoke --token 7 --dead-at-my-risk --quorum 4 -- -k"},
		{"k", "--masters=redis://:secret@a", "redlock revoke k --token 7 --dead-at-my-risk    # with the same masters in REDLOCK_MASTERS"},
	} {
		if r, _ := dailyRunner(t, test.key, test.flag); r.revokeLine(7) != test.want {
			t.Errorf("got %s, want %s", r.revokeLine(7), test.want)
		}
	}
}

func TestRevokeLineEndsOnlyItsOwnHold(t *testing.T) {
	c := startMasters(t, 3)
	r, _ := dailyRunner(t, "k", "--masters", strings.Join(c.urls(""), ","))
	dead := c.acquire("k", redlock.WithMinHold(r.minHold))
	line := strings.Fields(r.revokeLine(dead.Token()))[1:]
	execute(nil, append(line, "--finished")...).assertExit(t, exitUsage, "cannot be used with --finished")
	execute(nil, line...).assertExit(t, 0, "gone")
	next := c.acquire("k")
	execute(nil, line...).assertExit(t, 0, "nothing to revoke")
	must(t, next.Extend(bounded(t)))
}

func TestRunNamesWhatAFailedAttemptMayHaveLeft(t *testing.T) {
	for name, test := range map[string]struct {
		ttl, outage time.Duration
		kind        kindFlags
		want        string
	}{
		"a long lease":   {time.Hour, time.Minute, kindFlags{slots: 1}, "redlock revoke k --owner web --all --dead-at-my-risk"},
		"slots":          {time.Hour, time.Minute, kindFlags{slots: 3}, "redlock revoke k --owner web --all --dead-at-my-risk"},
		"a reader":       {time.Hour, time.Minute, kindFlags{slots: 1, shared: true}, "redis-cli DEL k"},
		"a short outage": {time.Hour, 8 * time.Second, kindFlags{slots: 1}, ""},
		"a short lease":  {redlock.DefaultTTL, time.Minute, kindFlags{slots: 1}, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, printed := dailyRunner(t, "k")
			r.ttl, r.minHold, r.kind, r.owner, r.started = test.ttl, 0, test.kind, "web", true
			r.masters.env = envWith("redis://a")
			opts, err := r.options()
			must(t, err)
			locks := redlocktest.New(t, append(opts, redlock.WithMasterTimeout(time.Second))...)
			locks.Stop(0, 1, 2)
			defer time.AfterFunc(test.outage, func() { locks.Start(0, 1, 2) }).Stop()
			err = r.run(locks.Client, nil)
			if got := printed.String(); exitStatus(err) != exitNoQuorum || !strings.Contains(got, test.want) || (got == "") != (test.want == "") {
				t.Errorf("%s: %v: %q", name, err, got)
			}
		})
	}
}
