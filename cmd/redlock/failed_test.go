//go:build unix

package main

import (
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

const failedUnderWeb = "the command failed under web,"

// startHeld starts a run whose minimum hold is longer than a test may take.
func (c *cluster) startHeld(args ...string) *process {
	return startRedlock(c.t, c.env(), slices.Concat([]string{"run", "--key=k", "--min-hold=1h"}, args)...)
}

func TestRunFailsIfAFailedJobHoldsTheLock(t *testing.T) {
	t.Parallel()
	tests := map[string]struct {
		args   []string
		status int
	}{
		"exit status": {[]string{"false"}, 1},
		"signal":      {[]string{"sh", "-c", "kill -KILL $$"}, exitSignal + int(syscall.SIGKILL)},
		"limit":       {[]string{"--ttl=2s", "--limit=2s", "sleep", "60"}, exitLockLost},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startMasters(t, 3)
			c.startHeld(append([]string{"--owner=web"}, tt.args...)...).wait().assertExit(t, tt.status)

			c.startHeld("--skip-if-held", "true").wait().assertExit(t, exitNotGranted, failedUnderWeb)
			c.startHeld("--skip-if-held", "--wait=2h", "true").wait().assertExit(t, exitNotGranted, failedUnderWeb)
			c.startHeld("--wait=0", "true").wait().assertExit(t, exitNotGranted, failedUnderWeb)
			c.runUnlessHeld().assertExit(t, exitNotGranted, failedUnderWeb)
			c.runUnlessHeld("--shared").assertExit(t, exitNotGranted, failedUnderWeb)
		})
	}
}

func TestRunFailsIfAFailedJobHoldsAnySlot(t *testing.T) {
	t.Parallel()
	for _, jobs := range [][]string{{"true", "false"}, {"false", "true"}} {
		c := startMasters(t, 1)
		for _, job := range jobs {
			c.startHeld("--slots=2", "--owner="+job, job).wait()
		}

		for _, wait := range []string{"--wait=0", "--wait=2h"} {
			got := c.startHeld("--slots=2", "--skip-if-held", wait, "true").wait()
			got.assertExit(t, exitNotGranted, "failed under false,")
		}

		execute(c.env(), "revoke", "k", "--finished", "--owner", "false", "--all").assertExit(t, 0)
		c.runUnlessHeld("--slots=2").assertExit(t, 1) // the job has run
	}
}

func TestRunTakesNoOwnerNameForAFailure(t *testing.T) {
	c := startMasters(t, 1)
	c.startHeld("--owner=web (failed)", "true").wait().assertExit(t, 0)

	c.runUnlessHeld().assertSilentExit(t, 0)
	assert.NotContains(t, execute(c.env(), "status", "k").stdout, "the command failed")
}

// Only one master has received the release.
func TestCommandsRecognizeAFailedJobOnMastersThatMissedItsRelease(t *testing.T) {
	c := startMasters(t, 3)
	for i, suffix := range []string{"", "", transport.FailedSuffix} {
		require.NoError(t, c.masters[i].Client().Set(bounded(t), "k", lockValue+" web"+suffix, time.Hour).Err())
	}
	c.do(setCounter("k", time.Now()))

	retry := c.runUnlessHeld()
	retry.assertExit(t, exitNotGranted, failedUnderWeb, "--finished --owner web --all")
	for _, args := range [][]string{{"status", "k"}, {"list"}} {
		got := execute(c.env(), args...)
		assert.Contains(t, got.stdout, "web (minimum hold)", "%v", got)
		assert.Contains(t, got.stdout, `lock "k": `+failedUnderWeb, "%v", got)
		assert.NotContains(t, got.stdout, "(failed)", "%v", got)
	}

	execute(c.env(), "revoke", "k", "--finished", "--owner", "web", "--all").assertExit(t, 0)
	c.waitUntilFree("k")
}

// startFailingJob is like startJob, for a job that fails.
func (f *fleet) startFailingJob(length time.Duration) {
	r, _ := f.machine()
	granted := r.clock.Now()
	f.startJob(length, func(locks *redlock.Client, l *redlock.Lock) {
		r.settleHold(locks, l, granted, true)
		finishes(locks, l)
	})
}

func TestRunFailsIfTheJobFailsWhileItWaits(t *testing.T) {
	tests := map[string]time.Duration{
		"within the hold":  5 * time.Second,
		"as the hold ends": 30*time.Second - time.Millisecond,
		"after the hold":   40 * time.Second,
	}
	for name, length := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, patientLine)
				f.startFailingJob(length)
				time.Sleep(500 * time.Millisecond)
				r, locks := f.machine()

				err := r.run(locks, nil)

				assert.ErrorContains(t, err, "the command failed")
				assert.Equal(t, exitNotGranted, exitStatus(err))
			})
		})
	}
}

func TestRunStartsAfterAnEarlierRunFailsBeyondItsHold(t *testing.T) {
	t.Run("the next period", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, patientLine)
			f.startFailingJob(70 * time.Second)
			time.Sleep(time.Minute)

			assert.Equal(t, 1, f.countRuns(3))
		})
	})
	t.Run("a retry that does not wait", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, line{skip: true, slots: 1})
			f.startFailingJob(40 * time.Second)
			time.Sleep(40*time.Second + 100*time.Millisecond)

			assert.Equal(t, 1, f.countRuns(1))
		})
	})
}

func TestRunFailsIfTheHoldOfAFailedJobEndsRightAfterItsRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, line{skip: true, slots: 1})
		f.startFailingJob(time.Second)
		time.Sleep(29 * time.Second)
		r, locks := f.machine()
		_, refusal := r.acquire(locks, nil)
		time.Sleep(2 * time.Second)

		assert.ErrorContains(t, r.checkFailure(locks, nil, refusal), "the command failed")
	})
}

func TestRunResendsTheMarkWithItsRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, line{skip: true, slots: 1})
		f.startFailingJob(2 * time.Second)
		time.Sleep(time.Second)
		f.masters.Stop(0, 1, 2, 3, 4)
		time.Sleep(3 * time.Second)
		f.masters.Start(0, 1, 2, 3, 4)
		time.Sleep(5 * time.Second)
		r, locks := f.machine()

		assert.ErrorContains(t, r.run(locks, nil), "the command failed")
	})
}

func TestPrintMessageSpellsTheOptOutAsAFlag(t *testing.T) {
	var printed strings.Builder

	printMessage(&printed, "the lock was lost: turn it off with WithRejoinDelay(0)")

	assert.Equal(t, "redlock: the lock was lost: turn it off with --rejoin-delay 0\n", printed.String())
}
