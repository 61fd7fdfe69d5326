//go:build unix

package main

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// envOfJob returns the environment that a run with this owner gives its job.
func envOfJob(env []string, owner string, l *redlock.Lock) []string {
	return (&runner{key: l.Name(), owner: owner, masters: masterFlags{env: env}}).environment(l)
}

func TestRunRefusesToWaitForItsOwnLock(t *testing.T) {
	c := startMasters(t, 1)
	const key, owner = "a:b,c", "web 1"
	inside := func(env []string, args ...string) result {
		return execute(env, append(args, "--masters", c.urls("")[0], "--key", key, longTTL, "echo", "the work")...)
	}
	outer := c.acquire(key, redlock.WithOwner(owner))
	direct := envOfJob(nil, owner, outer)
	for _, env := range [][]string{
		direct,
		envOfJob(direct, owner, c.acquire("between")),
		{keyVar + "=" + key, fmt.Sprint(tokenVar, "=", outer.Token())}, // of an earlier release
	} {
		for _, args := range [][]string{{"run", "--skip-if-held"}, {"run", "--wait=forever"}, {"run", "--shared"}, {"lead"}} {
			inside(env, args...).assertExit(t, exitNotGranted, "would wait for itself")
		}
	}

	must(t, outer.Release(bounded(t)))
	next := c.acquire(key, redlock.WithOwner(owner))
	if got := inside(direct, "run", "--skip-if-held"); got != (result{}) {
		t.Errorf("after the end of the grant: %v", got)
	}
	must(t, next.Release(bounded(t)))

	reader := c.acquire(key, redlock.WithOwner(owner), redlock.WithShared())
	c.acquire(key, redlock.WithOwner("other"), redlock.WithShared())
	reading := envOfJob(nil, owner, reader)
	inside(reading, "run", "--shared").assertExit(t, 0, "the work")
	inside(reading, "run", "--wait=forever").assertExit(t, exitNotGranted, "would wait for itself")
	must(t, reader.Release(bounded(t)))
	if got := inside(reading, "run", "--skip-if-held"); got != (result{}) {
		t.Errorf("while only another reader has the token: %v", got)
	}
}

func TestRunFindsItsOwnSlotOnceTheMastersAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t, redlock.WithTTL(time.Hour), redlock.WithSlots(2))
		var envs [][]string
		for range 2 {
			l, err := locks.NewClient(redlock.WithOwner("web")).Acquire(t.Context(), "k")
			must(t, err)
			envs = append(envs, envOfJob(nil, "web", l))
		}
		for _, env := range envs {
			locks.Stop(0, 1, 2, 3, 4)
			time.AfterFunc(5*time.Second, func() { locks.Start(0, 1, 2, 3, 4) })
			r := &runner{key: "k", wait: forever, started: true, masters: masterFlags{env: env}, cobra: new(cobra.Command)}
			if _, err := r.acquire(locks.Client, nil); exitStatus(err) != exitNotGranted {
				t.Error(err)
			}
		}
	})
}
