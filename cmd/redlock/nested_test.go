//go:build unix

package main

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// jobEnv returns the environment that a run with this owner gives its job.
func jobEnv(env []string, owner string, l *redlock.Lock) []string {
	return (&runner{key: l.Name(), owner: owner, masters: masterFlags{env: env}}).environment(l)
}

// The lock name and the owner contain separators, which a job's environment has to escape.
const nestedKey, nestedOwner = "a:b,c", "web 1"

// executeNested runs redlock on nestedKey, as a job with this environment would.
func (c *cluster) executeNested(env []string, args ...string) result {
	return execute(env, append(args, "--masters", c.urls()[0], "--key", nestedKey, longTTL, "echo", "the work")...)
}

func TestRunRefusesToWaitForItsOwnLock(t *testing.T) {
	c := startMasters(t, 1)
	outer := c.acquire(nestedKey, redlock.WithOwner(nestedOwner))
	direct := jobEnv(nil, nestedOwner, outer)

	envs := map[string][]string{
		"directly nested":          direct,
		"another lock in between":  jobEnv(direct, nestedOwner, c.acquire("between")),
		"under an earlier release": {keyVar + "=" + nestedKey, fmt.Sprint(tokenVar, "=", outer.Token())},
	}
	for name, env := range envs {
		t.Run(name, func(t *testing.T) {
			for _, line := range []string{"run --skip-if-held", "run --wait=forever", "run --shared", "lead"} {
				c.executeNested(env, strings.Fields(line)...).assertExit(t, exitNotGranted, "would wait for itself")
			}
		})
	}
}

func TestRunDoesNotMistakeALaterGrantForItsOwn(t *testing.T) {
	c := startMasters(t, 1)
	outer := c.acquire(nestedKey, redlock.WithOwner(nestedOwner))
	env := jobEnv(nil, nestedOwner, outer)
	require.NoError(t, outer.Release(bounded(t)))
	c.acquire(nestedKey, redlock.WithOwner(nestedOwner))

	got := c.executeNested(env, "run", "--skip-if-held")

	got.assertSilentExit(t, 0)
}

func TestRunUnderASharedLockCanReadButNotWrite(t *testing.T) {
	c := startMasters(t, 1)
	reader := c.acquire(nestedKey, redlock.WithOwner(nestedOwner), redlock.WithShared())
	c.acquire(nestedKey, redlock.WithOwner("other"), redlock.WithShared())
	env := jobEnv(nil, nestedOwner, reader)

	c.executeNested(env, "run", "--shared").assertExit(t, 0, "the work")
	c.executeNested(env, "run", "--wait=forever").assertExit(t, exitNotGranted, "would wait for itself")

	// The other reader has the same token, but is not the job's own grant.
	require.NoError(t, reader.Release(bounded(t)))
	c.executeNested(env, "run", "--skip-if-held").assertSilentExit(t, 0)
}

func TestRunFindsItsOwnSlotOnceTheMastersAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t, redlock.WithTTL(time.Hour), redlock.WithSlots(2))
		var envs [][]string
		for range 2 {
			l, err := locks.NewClient(redlock.WithOwner("web")).Acquire(t.Context(), "k")
			require.NoError(t, err)
			envs = append(envs, jobEnv(nil, "web", l))
		}

		for _, env := range envs {
			locks.Stop(0, 1, 2, 3, 4)
			time.AfterFunc(5*time.Second, func() { locks.Start(0, 1, 2, 3, 4) })
			r := &runner{
				key:     "k",
				wait:    forever,
				started: true,
				masters: masterFlags{env: env},
				cobra:   new(cobra.Command),
			}

			_, err := r.acquire(locks.Client, nil)

			assert.Equal(t, exitNotGranted, exitStatus(err), "error: %v", err)
		}
	})
}
