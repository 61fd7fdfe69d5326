//go:build unix

package main

import (
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestExplainIfSlowIsSilentAboutAFastStep(t *testing.T) {
	for step, want := range map[time.Duration]string{slowAfter / 2: "", 2 * slowAfter: "redlock: why\n"} {
		synctest.Test(t, func(t *testing.T) {
			var printed strings.Builder
			done := explainIfSlow(&printed, "why")
			time.Sleep(step)
			done()
			time.Sleep(2 * slowAfter)
			if printed.String() != want {
				t.Errorf("after a step of %v: %q", step, &printed)
			}
		})
	}
}

func TestCommandsSayWhatTheyWaitFor(t *testing.T) {
	c := startMasters(t, 1)
	c.acquire("k")
	wantNotice := func(args, notice string) {
		p := startRedlockWith(t, mergeOutput, append(c.env(), slowAfterVar+"=0"), strings.Fields(args)...)
		for line, ok := "", true; !strings.HasPrefix(line, "redlock: "+notice); {
			if line, ok = p.nextLine(); !ok {
				t.Fatalf("%s has ended without saying %q", args, notice)
			}
		}
		p.signal(syscall.SIGTERM)
		p.wait()
	}
	wantNotice("lead --key=k true", `standing by for lock "k"`)
	wantNotice("revoke k --wait=forever", "waiting (--wait forever) for the holder to release")
	wantNotice("bench --duration=10m --count=1000000 --clients=1", "measuring a lock for each client")
	_, err := c.masters[0].Pause(bounded(t))
	must(t, err)
	defer func() { must(t, c.masters[0].Resume(bounded(t))) }()
	p := startRedlockWith(t, mergeOutput, append(c.env(), slowAfterVar+"=0"), "list")
	p.requireLine("redlock: scanning all keys on the masters (--timeout 1m0s)")
}

func TestRunWaitsSilentlyWithoutATerminal(t *testing.T) {
	c := startMasters(t, 1)
	l := c.acquire("k")
	p := startRedlock(t, append(c.env(), slowAfterVar+"=0"), "run", "--key=k", "--wait=forever", longTTL, "true")
	eventually(t, "redlock waits", func() bool { return c.status("k").Waiters == 1 })
	must(t, l.Release(bounded(t)))
	if got := p.wait(); got != (result{}) {
		t.Error(got)
	}
}

func TestRevokeGivesAdviceBeforeItWaitsForALongLease(t *testing.T) {
	c := startMasters(t, 1)
	c.acquire("k")
	p := startRedlockWith(t, mergeOutput, c.env(), "revoke", "k")
	p.nextLine() // names the holder
	p.nextLine() // says why revoke waits
	p.requireLine("  -> if the holder is dead, its lock will outlast this wait; " + adviceIfDead)
	p.signal(syscall.SIGTERM)
	p.wait()
	if got := execute(c.env(), "revoke", "k", "--dead-at-my-risk"); got.status != 0 || got.stderr != "" {
		t.Error(got)
	}
}
