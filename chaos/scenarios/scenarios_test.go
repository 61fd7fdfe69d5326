package scenarios_test

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/check"
	"github.com/quorumlock/quorumlock/chaos/scenarios"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/chaos/sim"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

var must = testenv.NoError

// forEachCell runs a claim for every scenario, with each of its schemes and guards.
func forEachCell(t *testing.T, claim func(*testing.T, chaos.Scenario, chaos.Scheme, chaos.Guard)) {
	for _, scenario := range scenarios.All() {
		for name := range scenario.Expect {
			scheme, err := schemes.ByName(name)
			if err != nil {
				t.Fatalf("scenario %s: %v", scenario.Name, err)
			}
			for _, guard := range scenario.Guards(name) {
				t.Run(fmt.Sprintf("%s/%s/%s", scenario.Name, name, guard), func(t *testing.T) { claim(t, scenario, scheme, guard) })
			}
		}
	}
}

func TestScenariosEndAsExpectedInTheSimulation(t *testing.T) {
	forEachCell(t, func(t *testing.T, scenario chaos.Scenario, scheme chaos.Scheme, guard chaos.Guard) {
		h, verdict, err := sim.Play(scenario, scheme, guard, nil)
		if want := scenario.Expect[scheme.Name][guard]; verdict.Outcome != want || err != nil {
			t.Errorf("%s, want %s: %+v, %v\n%s", verdict.Outcome, want, verdict, err, h)
		}
		again, _, _ := sim.Play(scenario, scheme, guard, nil)
		if !slices.Equal(h, again) {
			t.Errorf("a second run differs:\n%s\nthen\n%s", h, again)
		}
	})
}

func TestScenariosDescribeEachBreak(t *testing.T) {
	forEachCell(t, func(t *testing.T, scenario chaos.Scenario, scheme chaos.Scheme, guard chaos.Guard) {
		h, v, _ := sim.Play(scenario, scheme, guard, nil)
		if v.Outcome == chaos.Breaks && v.Overlaps+v.Corruptions+v.Repeated == 0 && len(v.LockFailures()) == 0 {
			t.Errorf("no description of the break: %+v\n%s", v, h)
		}
	})
}

func mustRun(t *testing.T, scenario, scheme string, guard chaos.Guard) (chaos.History, check.Verdict) {
	t.Helper()
	sc, err := scenarios.ByName(scenario)
	must(t, err)
	sm, err := schemes.ByName(scheme)
	must(t, err)
	h, verdict, err := sim.Play(sc, sm, guard, nil)
	if err != nil {
		t.Fatalf("inconclusive: %v\n%s", err, h)
	}
	return h, verdict
}

// firstEvent returns the first event of a kind.
func firstEvent(t *testing.T, h chaos.History, actor string, kind chaos.Kind) chaos.Event {
	t.Helper()
	i := slices.IndexFunc(h, func(e chaos.Event) bool { return e.Actor == actor && e.Kind == kind })
	if i < 0 {
		t.Fatalf("client %s has no event %q:\n%s", actor, kind, h)
	}
	return h[i]
}

func TestGCPauseRefusesOnlyTheLateClient(t *testing.T) {
	h, verdict := mustRun(t, "gc-pause", "redlock", chaos.GuardReadsWrites)
	if refused := firstEvent(t, h, "1", chaos.Refused); verdict.Refusals != 1 || refused.Token >= firstEvent(t, h, "2", chaos.Acquired).Token {
		t.Errorf("%+v\n%s", verdict, h)
	}
}

func TestMailIsSentTwiceAfterAPauseDespiteFencing(t *testing.T) {
	if h, v := mustRun(t, "mail-twice", "redlock-watchdog", chaos.GuardReadsWrites); v.MailedTwice != 1 || v.Refusals != 1 || v.Corruptions != 0 {
		t.Errorf("want a second mail, and an intact record: %+v\n%s", v, h)
	}
	redlock, _ := schemes.ByName("redlock")
	h, v, err := sim.Play(chaos.Scenario{TTL: time.Second, Play: func(s *chaos.Script) {
		for _, c := range []*chaos.Client{s.Client(1), s.Client(2)} {
			c.Acquire()
			c.Read()
			c.SendMail()
			c.Write()
			c.Leave()
		}
	}}, redlock, chaos.NoGuard, nil)
	if v.Outcome != chaos.Holds || firstEvent(t, h, "2", chaos.Mailed).Value != 2 {
		t.Errorf("%+v, %v\n%s", v, err, h)
	}
}

func TestSplitReleaseReportsWhatHappensToTheOtherClientsKey(t *testing.T) {
	for scheme, want := range map[string]bool{"blind-del": true, "get-then-del": true, "single": false, "redlock": false} {
		h, _ := mustRun(t, "split-release", scheme, chaos.NoGuard)
		if strings.Contains(h.String(), "DELETES CLIENT 2'S KEY") != want || strings.Contains(h.String(), "client 2's key intact") == want {
			t.Errorf("%s:\n%s", scheme, h)
		}
	}
	for guard, want := range map[chaos.Guard]bool{chaos.GuardMark: true, chaos.NoGuard: false} {
		if h, _ := mustRun(t, "cas-token", "redlock", guard); strings.Contains(h.String(), "REFUSED THE RIGHTFUL HOLDER") != want {
			t.Errorf("%s:\n%s", guard, h)
		}
	}
}

func TestFourthHolderNeedsNoFault(t *testing.T) {
	for scheme, want := range map[string]int{"majority-semaphore": 5, "redlock-slots": 3} {
		h, _ := mustRun(t, "fourth-holder", scheme, chaos.NoGuard)
		if check.MostHolders(h) != want || slices.ContainsFunc(h, func(e chaos.Event) bool { return e.Fault != "" }) {
			t.Errorf("%s: want %d holders and no fault:\n%s", scheme, want, h)
		}
	}
}

func TestLateWriterIsRefusedWhileAllReadersPass(t *testing.T) {
	h, verdict := mustRun(t, "late-writer", "redlock-shared", chaos.GuardReadsWrites)
	if firstEvent(t, h, "1", chaos.Refused).Op != chaos.Wrote || verdict.Refusals != 1 || firstEvent(t, h, "3", chaos.Read).Token != firstEvent(t, h, "4", chaos.Read).Token {
		t.Errorf("%+v\n%s", verdict, h)
	}
}

// If tokens do not repeat, the guards refuse only clients with an old token.
func TestTokenGuardsNeverRefuseTheHolder(t *testing.T) {
	forEachCell(t, func(t *testing.T, scenario chaos.Scenario, scheme chaos.Scheme, guard chaos.Guard) {
		h, verdict, _ := sim.Play(scenario, scheme, guard, nil)
		if wrong := check.FalseRejections(h); guard.UsesTokens() && verdict.TokenFaults == 0 && wrong > 0 {
			t.Errorf("%d false rejections\n%s", wrong, h)
		}
	})
}

// antirez, "Is Redlock safe?": marks have no order.
func TestGuardMarkMayRefuseTheHolder(t *testing.T) {
	for _, scheme := range []string{"single", "redlock"} {
		h, verdict := mustRun(t, "cas-token", scheme, chaos.GuardMark)
		if refused := firstEvent(t, h, "2", chaos.Refused); check.FalseRejections(h) != 1 || verdict.LostUpdates > 0 || refused.At < firstEvent(t, h, "2", chaos.Wrote).At {
			t.Errorf("%+v\n%s", verdict, h)
		}
	}
}

// "Distributed locks with Redis", "Safety and liveness guarantees": deadlock free.
func TestLockOfADeadClientIsFreeAfterItsLease(t *testing.T) {
	h, _ := mustRun(t, "setnx-crash", "single", chaos.NoGuard)
	died, again := firstEvent(t, h, "1", chaos.Died), firstEvent(t, h, "2", chaos.Acquired)
	if scenario, _ := scenarios.ByName("setnx-crash"); again.At-died.At > scenario.TTL+10*time.Millisecond {
		t.Errorf("the lock was free after %v\n%s", again.At-died.At, h)
	}
}

func TestWatchdogSignalsTheLossBeforeAnotherClientAcquires(t *testing.T) {
	h, _ := mustRun(t, "watchdog-cut", "redlock-watchdog", chaos.NoGuard)
	if left, came := firstEvent(t, h, "1", chaos.Left), firstEvent(t, h, "2", chaos.Acquired); left.At >= came.At {
		t.Errorf("client 1 leaves at %v, and client 2 acquires at %v\n%s", left.At, came.At, h)
	}
}

func TestWatchdogSignalsTheLossAfterAPause(t *testing.T) {
	for scenario, scheme := range map[string]string{"watchdog-pause": "redlock-watchdog", "suspend": "redlock"} {
		h, _ := mustRun(t, scenario, scheme, chaos.NoGuard)
		if woke, left := firstEvent(t, h, "1", chaos.Ended), firstEvent(t, h, "1", chaos.Left); left.At-woke.At > time.Millisecond || left.At < woke.At {
			t.Errorf("%s: client 1 continues at %v and leaves at %v\n%s", scenario, woke.At, left.At, h)
		}
	}
}

func TestOversellIsReducedByALockAndPreventedByAGuard(t *testing.T) {
	tooMany := map[string]int{}
	scenario, _ := scenarios.ByName("oversell")
	for scheme := range scenario.Expect {
		for _, guard := range scenario.Guards(scheme) {
			_, verdict := mustRun(t, "oversell", scheme, guard)
			t.Logf("%-12s %-12s %d items sold twice", scheme, guard, verdict.Repeated)
			if guard == chaos.NoGuard {
				tooMany[scheme] = verdict.Repeated
			} else if locked := slices.Contains([]string{"single", "redlock-one", "redlock"}, scheme); (locked || guard == chaos.GuardCAS) != (verdict.Repeated == 0) {
				t.Errorf("%s, guard %s: %d items sold twice", scheme, guard, verdict.Repeated)
			}
		}
	}
	// With a lock, only the late write of the paused client does damage. Without a lock, many writes do.
	for _, locked := range []string{"single", "redlock-one", "redlock"} {
		if n := tooMany[locked]; n == 0 || n >= tooMany["no-lock"] || n >= tooMany["local-mutex"] {
			t.Errorf("items sold twice: %v", tooMany)
		}
	}
}

// Deadlocks and orphaned keys do no damage. The clients of a stock record no grants. The scenarios with several holders have no second writer.
func TestUnguardedBreaksHaveAnOverlapAndALostUpdate(t *testing.T) {
	forEachCell(t, func(t *testing.T, scenario chaos.Scenario, scheme chaos.Scheme, guard chaos.Guard) {
		h, v, _ := sim.Play(scenario, scheme, guard, nil)
		if guard != chaos.NoGuard || v.Outcome != chaos.Breaks || v.Deadlocks+v.Orphans > 0 || scenario.Items > 0 || scheme.SeveralHolders {
			return
		}
		if v.Overlaps == 0 || v.LostUpdates == 0 {
			t.Errorf("%+v\n%s", v, h)
		}
	})
}

func TestFaultsHaveAKind(t *testing.T) {
	kinds := []chaos.FaultKind{chaos.FaultKill, chaos.FaultPause, chaos.FaultPartition, chaos.FaultPacket, chaos.FaultClock, chaos.FaultDataLoss}
	forEachCell(t, func(t *testing.T, scenario chaos.Scenario, scheme chaos.Scheme, guard chaos.Guard) {
		h, _, _ := sim.Play(scenario, scheme, guard, nil)
		for _, e := range h {
			fault := e.Kind == chaos.Began || e.Kind == chaos.Ended || e.Kind == chaos.Died
			if fault != slices.Contains(kinds, e.Fault) {
				t.Errorf("%v: kind of fault %q", e, e.Fault)
			}
		}
	})
}

func TestFailedStepMakesARunInconclusive(t *testing.T) {
	for name, step := range map[string]func(*chaos.Script){
		"a start of what runs":        func(s *chaos.Script) { s.Start("A") },
		"a second death":              func(s *chaos.Script) { s.Kill("A"); s.Kill("A") },
		"an eviction of nothing":      func(s *chaos.Script) { s.Evict("A") },
		"power lost over no data":     func(s *chaos.Script) { s.PowerLoss("A") },
		"a fail-over that loses none": func(s *chaos.Script) { s.Client(1).Acquire(); s.Failover("A") },
		"a master that does not hang": func(s *chaos.Script) { s.Resume("A") },
		"a master that is not there":  func(s *chaos.Script) { s.Client(1).Partition("F") },
		"a point that is passed by":   func(s *chaos.Script) { s.Client(1).StopInAcquire(chaos.BeforeConfirm) },
		"a reply that is not lost":    func(s *chaos.Script) { s.Client(1).LoseReply("A"); s.Client(1).ExpectLostReply("A") },
		"a quorum that is there":      func(s *chaos.Script) { s.Client(1).ExpectNoQuorum() },
		"a lock that is free":         func(s *chaos.Script) { s.Client(1).ExpectHeld() },
		"a lock that is not to be had": func(s *chaos.Script) {
			s.Client(1).Partition(s.Masters()...)
			s.Client(1).Acquire()
		},
		"a lease that is over": func(s *chaos.Script) { s.Client(1).Acquire(); s.Wait(2 * s.TTL); s.Client(1).Check() },
		"a dead client's step": func(s *chaos.Script) { s.Client(1).Acquire(); s.Client(1).Die(); s.Client(1).Acquire() },
	} {
		t.Run(name, func(t *testing.T) {
			redlock, _ := schemes.ByName("redlock")
			taken := false
			h, verdict, err := sim.Play(chaos.Scenario{Name: name, TTL: time.Second, Play: func(s *chaos.Script) {
				step(s)
				taken = s.Err() == nil
			}}, redlock, chaos.NoGuard, nil)
			if taken || err == nil || verdict.Outcome != chaos.Inconclusive {
				t.Errorf("%+v, %v\n%s", verdict, err, h)
			}
		})
	}
}

// The holder has a quorum without master A, as on a busy machine. So the steps prolong only two keys, and client 2 may get the lock.
func TestClockBackBlamesNoLockWhoseKeyIsLate(t *testing.T) {
	scenario, err := scenarios.ByName("clock-back")
	must(t, err)
	redlock, err := schemes.ByName("redlock")
	must(t, err)
	play := scenario.Play
	scenario.Play = func(s *chaos.Script) {
		s.Client(1).Partition("A")
		play(s)
	}
	if h, verdict, err := sim.Play(scenario, redlock, chaos.NoGuard, nil); err == nil || verdict.Outcome != chaos.Inconclusive {
		t.Errorf("%+v, %v\n%s", verdict, err, h)
	}
}

// It is a break under every guard, and not a failed step.
func TestGrantOfAHeldLockBreaksARun(t *testing.T) {
	grantsAll, err := schemes.ByName("no-lock")
	must(t, err)
	grantsAll.Masters = 5
	refused := map[string]func(*chaos.Script){
		"held": func(s *chaos.Script) { s.Client(1).Acquire(); s.Client(2).ExpectHeld(); s.Client(2).Acquire() },
		"no quorum": func(s *chaos.Script) {
			s.Client(1).Acquire()
			s.Client(2).Partition(s.Majority()...)
			s.Client(2).ExpectNoQuorum()
			s.Client(2).Acquire()
		},
	}
	for _, name := range []string{"minority-down", "partition-asymmetric", "commit-before-release", "crash-rejoin"} {
		scenario, err := scenarios.ByName(name)
		must(t, err)
		refused[name] = scenario.Play
	}
	for name, script := range refused {
		for _, guard := range chaos.Guards() {
			h, v, err := sim.Play(chaos.Scenario{Name: name, TTL: time.Second, Play: script}, grantsAll, guard, nil)
			if v.Outcome != chaos.Breaks || v.DoubleGrants != 1 || err != nil || h[len(h)-1].Kind != chaos.DoubleGrant {
				t.Errorf("%s, guard %s: %+v, %v\n%s", name, guard, v, err, h)
			}
		}
	}
}

func TestScenariosHaveUniqueNamesAndSources(t *testing.T) {
	seen := map[string]bool{}
	for _, s := range scenarios.All() {
		if s.Source == "" || s.About == "" || len(s.Expect) == 0 || seen[s.Name] {
			t.Errorf("scenario %q: source %q, about %q, expects %v, seen before: %v", s.Name, s.Source, s.About, s.Expect, seen[s.Name])
		}
		seen[s.Name] = true
	}
}

func TestPlayLeavesNoGoroutine(t *testing.T) {
	before := runtime.NumGoroutine()
	forEachCell(t, func(t *testing.T, scenario chaos.Scenario, scheme chaos.Scheme, guard chaos.Guard) {
		sim.Play(scenario, scheme, guard, nil)
	})
	testenv.NoMoreGoroutines(t, before)
}

// interruptedBackend starts no clients, like a run that is interrupted.
type interruptedBackend struct{ chaos.Backend }

func (interruptedBackend) Client(int) (chaos.BackendClient, error) {
	return nil, errors.New("interrupted")
}
func (interruptedBackend) Now() time.Duration { return 0 }

func TestScenariosReturnAnErrorIfNoClientStarts(t *testing.T) {
	forEachCell(t, func(t *testing.T, scenario chaos.Scenario, scheme chaos.Scheme, guard chaos.Guard) {
		script := chaos.NewScript(interruptedBackend{}, chaos.NewRecorder(interruptedBackend{}.Now, nil), scenario, scheme, guard)
		scenario.Play(script)
		if script.Err() == nil {
			t.Error("it was played without")
		}
	})
}
