//go:build unix

package main

import (
	"regexp"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Redlock explains what it is waiting for once a step has taken longer than slowAfter. Setting slowAfterVar to 0
// makes a process do so at once.

func TestExplainIfSlowIsSilentAboutAFastStep(t *testing.T) {
	tests := []struct {
		name     string
		duration time.Duration
		want     string
	}{
		{name: "fast step", duration: slowAfter / 2, want: ""},
		{name: "slow step", duration: 2 * slowAfter, want: "redlock: why\n"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var printed strings.Builder

				done := explainIfSlow(&printed, "why")
				time.Sleep(tt.duration)
				done()
				time.Sleep(2 * slowAfter) // nothing may be printed after done

				assert.Equal(t, tt.want, printed.String())
			})
		})
	}
}

func TestCommandsReportWhatTheyAreWaitingFor(t *testing.T) {
	c := startMasters(t, 1)
	c.acquire("k")
	env := append(c.env(), slowAfterVar+"=0")

	tests := []struct {
		line, notice string
	}{
		{line: "lead --key=k true", notice: `redlock: standing by for lock "k"`},
		{line: "revoke k --wait=forever", notice: "redlock: waiting (--wait forever) for the holder to release"},
		{line: "bench --duration=10m --count=1000000 --clients=1", notice: "redlock: measuring a lock for each client"},
	}
	for _, tt := range tests {
		t.Run(tt.line, func(t *testing.T) {
			p := startRedlockWith(t, mergeOutput, env, strings.Fields(tt.line)...)

			line := p.skipTo(tt.notice)
			p.signal(syscall.SIGTERM)
			p.wait()

			assert.Regexp(t, "^"+regexp.QuoteMeta(tt.notice), line)
		})
	}
}

func TestListAnnouncesItsScanWhileAMasterIsStalled(t *testing.T) {
	c := startMasters(t, 1)
	_, err := c.masters[0].Pause(bounded(t))
	require.NoError(t, err)
	defer func() { require.NoError(t, c.masters[0].Resume(bounded(t))) }()

	p := startRedlockWith(t, mergeOutput, append(c.env(), slowAfterVar+"=0"), "list")

	p.requireLine("redlock: scanning all keys on the masters (--timeout 1m0s)")
}

// Under cron, any output would be sent as mail.
func TestRunWaitsSilentlyWithoutATerminal(t *testing.T) {
	c := startMasters(t, 1)
	l := c.acquire("k")
	p := startRedlock(t, append(c.env(), slowAfterVar+"=0"), "run", "--key=k", "--wait=forever", longTTL, "true")
	eventually(t, "redlock waits", func() bool { return c.status("k").Waiters == 1 })

	require.NoError(t, l.Release(bounded(t)))

	p.wait().assertSilentExit(t, 0)
}

// The holder's lease of ten minutes outlasts revoke's default wait of one minute.
func TestRevokeGivesAdviceBeforeItWaitsForALongLease(t *testing.T) {
	c := startMasters(t, 1)
	c.acquire("k")

	p := startRedlockWith(t, mergeOutput, c.env(), "revoke", "k")
	p.nextLine() // names the holder
	p.nextLine() // explains why revoke waits
	p.requireLine("  -> if the holder is dead, its lock will outlast this wait; " + adviceIfDead)

	p.signal(syscall.SIGTERM)
	p.wait()

	// The advice works.
	got := execute(c.env(), "revoke", "k", "--dead-at-my-risk")
	got.assertExit(t, 0)
	assert.Empty(t, got.stderr)
}
