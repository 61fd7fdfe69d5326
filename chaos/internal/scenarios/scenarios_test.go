package scenarios_test

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// A scenario is a script of client steps and faults. It runs with a scheme, which is a lock
// implementation, and a guard, which is the check that the protected resource makes. Each combination
// of the three is a cell. Clients are numbered from 1, and masters are named from A.

func TestScenariosEndAsExpectedInTheSimulation(t *testing.T) {
	forEachCell(t, func(t *testing.T, scenario chaos.Scenario, scheme chaos.Scheme, guard chaos.Guard) {
		history, verdict, err := sim.Play(scenario, scheme, guard, nil)
		again, _ := mustRun(t, scenario.Name, scheme.Name, guard)

		assert.NoError(t, err, "history:\n%v", history)
		assert.Equal(t, scenario.Expect[scheme.Name][guard], verdict.Outcome, "%+v\n%v", verdict, history)
		assert.Equal(t, history, again, "the simulation must be deterministic")
	})
}

func TestScenariosDescribeEachBreak(t *testing.T) {
	forEachCell(t, func(t *testing.T, scenario chaos.Scenario, scheme chaos.Scheme, guard chaos.Guard) {
		history, verdict := mustRun(t, scenario.Name, scheme.Name, guard)

		if verdict.Outcome == chaos.Breaks {
			findings := verdict.Overlaps + verdict.Corruptions + verdict.Repeated + len(verdict.LockFailures())
			assert.Positive(t, findings, "nothing describes the break: %+v\n%v", verdict, history)
		}
	})
}

// Client 1 pauses past its lease, and tries to write after client 2 has taken over.
func TestGCPauseRefusesOnlyTheLateClient(t *testing.T) {
	history, verdict := mustRun(t, "gc-pause", "redlock", chaos.GuardReadsWrites)

	refusal := firstEvent(t, history, "1", chaos.Refused)
	laterGrant := firstEvent(t, history, "2", chaos.Acquired)
	assert.Less(t, refusal.Token, laterGrant.Token, "history:\n%v", history)
	assert.Equal(t, 1, verdict.Refusals, "history:\n%v", history)
}

// Client 1 uses the token first, so client 2 is refused although its lease is valid.
func TestRepeatedTokenIsRefusedUnlessItIsBare(t *testing.T) {
	for _, scheme := range []string{"redlock-one", "redlock"} {
		t.Run(scheme, func(t *testing.T) {
			history, verdict := mustRun(t, "failover-after-wrong-clock", scheme, chaos.GuardReadsWrites)
			_, bare := mustRun(t, "bare-token", scheme, chaos.GuardReadsWrites)

			refusal := firstEvent(t, history, "2", chaos.Refused)
			assert.True(t, refusal.SameToken, "history:\n%v", history)
			assert.Equal(t, firstEvent(t, history, "1", chaos.Wrote).Token, refusal.Token, "history:\n%v", history)
			assert.Equal(t, chaos.Holds, verdict.Outcome, "history:\n%v", history)
			assert.Equal(t, 1, verdict.TokenFaults, "the repeated token must still be counted")
			assert.Zero(t, check.FalseRejections(history), "history:\n%v", history)
			assert.NotRegexp(t, `\d-[0-9a-f]{16}`, history.String(), "a holder is random, so it must not be shown")
			assert.Equal(t, 1, bare.LostUpdates)
		})
	}
}

func TestRepeatedTokenBreaksAScenarioThatDoesNotDeclareIt(t *testing.T) {
	scenario := scenarioNamed(t, "failover-after-wrong-clock")
	scenario.RepeatsToken = false

	history, verdict, err := sim.Play(scenario, schemeNamed(t, "redlock"), chaos.GuardReadsWrites, nil)

	require.NoError(t, err, "history:\n%v", history)
	assert.Equal(t, chaos.Breaks, verdict.Outcome, "history:\n%v", history)
}

func TestRequireSameTokenFailsIfTheTokensDiffer(t *testing.T) {
	takeTurns := chaos.Scenario{TTL: time.Second, Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		one.Acquire()
		one.Leave()
		two.Acquire()
		s.RequireSameToken(one, two)
	}}

	_, verdict, err := sim.Play(takeTurns, schemeNamed(t, "redlock"), chaos.GuardReadsWrites, nil)

	assert.ErrorContains(t, err, "same token")
	assert.Equal(t, chaos.Inconclusive, verdict.Outcome)
}

// Fencing protects only the resource that checks the token. It cannot take back an email.
func TestMailIsSentTwiceAfterAPauseDespiteFencing(t *testing.T) {
	history, verdict := mustRun(t, "mail-twice", "redlock-watchdog", chaos.GuardReadsWrites)

	assert.Equal(t, 1, verdict.MailedTwice, "history:\n%v", history)
	assert.Equal(t, 1, verdict.Refusals, "history:\n%v", history)
	assert.Zero(t, verdict.Corruptions, "history:\n%v", history)
}

func TestMailIsSentOnceWithoutAPause(t *testing.T) {
	takeTurns := chaos.Scenario{TTL: time.Second, Play: func(s *chaos.Script) {
		for _, c := range []*chaos.Client{s.Client(1), s.Client(2)} {
			c.Acquire()
			c.Read()
			c.SendMail()
			c.Write()
			c.Leave()
		}
	}}

	history, verdict, err := sim.Play(takeTurns, schemeNamed(t, "redlock"), chaos.NoGuard, nil)

	require.NoError(t, err, "history:\n%v", history)
	assert.Equal(t, chaos.Holds, verdict.Outcome, "history:\n%v", history)
	assert.Equal(t, 2, firstEvent(t, history, "2", chaos.Mailed).Value, "client 2 must send the next email")
}

// Client 1 pauses in the middle of its release, and resumes after client 2 has acquired the lock.
func TestSplitReleaseReportsWhatHappensToTheOtherClientsKey(t *testing.T) {
	const deleted, intact = "DELETES CLIENT 2'S KEY", "client 2's key intact"
	tests := []struct {
		scheme, want, wantAbsent string
	}{
		{scheme: "blind-del", want: deleted, wantAbsent: intact},
		{scheme: "get-then-del", want: deleted, wantAbsent: intact},
		{scheme: "single", want: intact, wantAbsent: deleted},
		{scheme: "redlock", want: intact, wantAbsent: deleted},
	}
	for _, tt := range tests {
		t.Run(tt.scheme, func(t *testing.T) {
			history, _ := mustRun(t, "split-release", tt.scheme, chaos.NoGuard)

			assert.Contains(t, history.String(), tt.want)
			assert.NotContains(t, history.String(), tt.wantAbsent)
		})
	}
}

// In cas-token, GuardMark refuses client 2 although it holds the lock. Without a guard, nothing is
// refused.
func TestCASTokenReportsARefusedHolderOnlyIfThereIsOne(t *testing.T) {
	guarded, _ := mustRun(t, "cas-token", "redlock", chaos.GuardMark)
	unguarded, _ := mustRun(t, "cas-token", "redlock", chaos.NoGuard)

	assert.Contains(t, guarded.String(), "REFUSED THE RIGHTFUL HOLDER")
	assert.NotContains(t, unguarded.String(), "REFUSED THE RIGHTFUL HOLDER")
}

// Both semaphores are meant to admit three holders. Five clients race, each close to a different
// majority. If every master simply admits its first three clients, all five get a majority.
func TestFourthHolderNeedsNoFault(t *testing.T) {
	tests := []struct {
		scheme      string
		wantHolders int
	}{
		{scheme: "majority-semaphore", wantHolders: 5},
		{scheme: "redlock-slots", wantHolders: 3},
	}
	for _, tt := range tests {
		t.Run(tt.scheme, func(t *testing.T) {
			history, _ := mustRun(t, "fourth-holder", tt.scheme, chaos.NoGuard)

			assert.Equal(t, tt.wantHolders, check.MostHolders(history), "history:\n%v", history)
			for _, e := range history {
				assert.Empty(t, e.Fault, "event: %v", e)
			}
		})
	}
}

// Client 1 is the late writer, and clients 3 and 4 are readers.
func TestLateWriterIsRefusedWhileAllReadersPass(t *testing.T) {
	history, verdict := mustRun(t, "late-writer", "redlock-shared", chaos.GuardReadsWrites)

	assert.Equal(t, chaos.Wrote, firstEvent(t, history, "1", chaos.Refused).Op, "history:\n%v", history)
	assert.Equal(t, 1, verdict.Refusals, "history:\n%v", history)
	oneRead := firstEvent(t, history, "3", chaos.Read)
	otherRead := firstEvent(t, history, "4", chaos.Read)
	assert.Equal(t, oneRead.Token, otherRead.Token, "the readers must share a token:\n%v", history)
}

// If tokens do not repeat, the guards refuse only clients with a stale token.
func TestTokenGuardsNeverRefuseTheHolder(t *testing.T) {
	forEachCell(t, func(t *testing.T, scenario chaos.Scenario, scheme chaos.Scheme, guard chaos.Guard) {
		history, verdict := mustRun(t, scenario.Name, scheme.Name, guard)

		if guard.UsesTokens() && verdict.TokenFaults == 0 {
			assert.Zero(t, check.FalseRejections(history), "history:\n%v", history)
		}
	})
}

// The marks that antirez proposes in "Is Redlock safe?" have no order, so a late client can displace
// the current holder.
func TestGuardMarkMayRefuseTheHolder(t *testing.T) {
	for _, scheme := range []string{"single", "redlock-published", "redlock"} {
		t.Run(scheme, func(t *testing.T) {
			history, verdict := mustRun(t, "cas-token", scheme, chaos.GuardMark)

			assert.Equal(t, 1, check.FalseRejections(history), "history:\n%v", history)
			assert.Zero(t, verdict.LostUpdates, "history:\n%v", history)
			write := firstEvent(t, history, "2", chaos.Wrote)
			refusal := firstEvent(t, history, "2", chaos.Refused)
			assert.GreaterOrEqual(t, refusal.At, write.At, "the holder must write before it is displaced:\n%v", history)
		})
	}
}

// A mark that belonged to the client, or to the token of a lock without tokens, would pass this write.
func TestGuardMarkRefusesADelayedWriteOfTheSameClientsEarlierHolding(t *testing.T) {
	scenario := chaos.Scenario{TTL: time.Second, Play: func(s *chaos.Script) {
		one := s.Client(1)
		one.Acquire()
		one.Read()
		one.SendWrite()
		one.Leave()
		one.Acquire()
		one.Read()
		one.DeliverWrite()
		assert.True(t, one.Refused(), "the earlier holding's write")
		one.Write()
		assert.False(t, one.Refused(), "the current holding's write")
	}}
	scheme, err := schemes.ByName("redlock-published")
	require.NoError(t, err)

	history, _, err := sim.Play(scenario, scheme, chaos.GuardMark, nil)

	assert.NoError(t, err, "history:\n%v", history)
}

// "Distributed locks with Redis" lists freedom from deadlock under "Safety and liveness guarantees".
func TestLockOfADeadClientIsFreeAfterItsLease(t *testing.T) {
	const retryMargin = 10 * time.Millisecond
	lease := scenarioNamed(t, "setnx-crash").TTL

	history, _ := mustRun(t, "setnx-crash", "single", chaos.NoGuard)

	death := firstEvent(t, history, "1", chaos.Died)
	nextGrant := firstEvent(t, history, "2", chaos.Acquired)
	assert.LessOrEqual(t, nextGrant.At-death.At, lease+retryMargin, "history:\n%v", history)
}

// Client 1 is partitioned from all masters. It leaves the critical section when its lock signals the
// loss, so the event Left gives the time of the signal.
func TestWatchdogSignalsTheLossBeforeAnotherClientAcquires(t *testing.T) {
	history, _ := mustRun(t, "watchdog-cut", "redlock-watchdog", chaos.NoGuard)

	left := firstEvent(t, history, "1", chaos.Left)
	nextGrant := firstEvent(t, history, "2", chaos.Acquired)
	assert.Less(t, left.At, nextGrant.At, "history:\n%v", history)
}

// A paused client cannot notice the loss, but must do so within a millisecond of resuming. The event
// Left gives the time of the signal.
func TestWatchdogSignalsTheLossAfterAPause(t *testing.T) {
	tests := []struct {
		scenario string
		scheme   string
	}{
		{scenario: "watchdog-pause", scheme: "redlock-watchdog"},
		{scenario: "suspend", scheme: "redlock"},
	}
	for _, tt := range tests {
		t.Run(tt.scenario, func(t *testing.T) {
			history, _ := mustRun(t, tt.scenario, tt.scheme, chaos.NoGuard)

			resumed := firstEvent(t, history, "1", chaos.Ended) // the end of the pause
			left := firstEvent(t, history, "1", chaos.Left)
			assert.GreaterOrEqual(t, left.At, resumed.At, "history:\n%v", history)
			assert.LessOrEqual(t, left.At, resumed.At+time.Millisecond, "history:\n%v", history)
		})
	}
}

// Four clients sell from one stock, and one of them pauses past its lease. Verdict.Repeated counts the
// items that are sold twice.
func TestOversellIsPreventedByAGuard(t *testing.T) {
	scenario := scenarioNamed(t, "oversell")
	locksWithTokens := []string{"single", "redlock-one", "redlock"}

	for scheme := range scenario.Expect {
		for _, guard := range scenario.Guards(scheme) {
			if guard == chaos.NoGuard {
				continue
			}
			t.Run(scheme+"/"+string(guard), func(t *testing.T) {
				_, verdict := mustRun(t, "oversell", scheme, guard)

				if guard == chaos.GuardCAS || slices.Contains(locksWithTokens, scheme) {
					assert.Zero(t, verdict.Repeated)
				} else {
					assert.Positive(t, verdict.Repeated, "fencing cannot help without tokens")
				}
			})
		}
	}
}

// With a lock, only the paused client's late write oversells. Without one, many writes do.
func TestOversellIsOnlyReducedByALock(t *testing.T) {
	_, noLock := mustRun(t, "oversell", "no-lock", chaos.NoGuard)
	_, localMutex := mustRun(t, "oversell", "local-mutex", chaos.NoGuard)

	for _, scheme := range []string{"single", "redlock-one", "redlock"} {
		t.Run(scheme, func(t *testing.T) {
			_, locked := mustRun(t, "oversell", scheme, chaos.NoGuard)

			assert.Positive(t, locked.Repeated)
			assert.Less(t, locked.Repeated, noLock.Repeated)
			assert.Less(t, locked.Repeated, localMutex.Repeated)
		})
	}
}

func TestUnguardedBreaksHaveAnOverlapAndALostUpdate(t *testing.T) {
	forEachCell(t, func(t *testing.T, scenario chaos.Scenario, scheme chaos.Scheme, guard chaos.Guard) {
		history, verdict := mustRun(t, scenario.Name, scheme.Name, guard)

		if guard != chaos.NoGuard || verdict.Outcome != chaos.Breaks {
			return
		}
		livenessFailure := verdict.Deadlocks+verdict.Orphans > 0 // corrupts no data
		recordsNoGrants := scenario.Items > 0
		hasNoSecondWriter := scheme.SeveralHolders
		if livenessFailure || recordsNoGrants || hasNoSecondWriter {
			return
		}

		assert.Positive(t, verdict.Overlaps, "history:\n%v", history)
		assert.Positive(t, verdict.LostUpdates, "history:\n%v", history)
	})
}

// Only three events describe a fault: its beginning, its end, and the death of a client.
func TestFaultsHaveAKindAndAName(t *testing.T) {
	kinds := []chaos.FaultKind{
		chaos.FaultKill, chaos.FaultPause, chaos.FaultPartition,
		chaos.FaultPacket, chaos.FaultClock, chaos.FaultDataLoss,
	}

	forEachCell(t, func(t *testing.T, scenario chaos.Scenario, scheme chaos.Scheme, guard chaos.Guard) {
		history, _ := mustRun(t, scenario.Name, scheme.Name, guard)

		for _, e := range history {
			switch e.Kind {
			case chaos.Began, chaos.Ended, chaos.Died:
				assert.Contains(t, kinds, e.Fault, "event: %v", e)
				assert.NotEmpty(t, e.FaultName, "event: %v", e)
			default:
				assert.NotContains(t, kinds, e.Fault, "event: %v", e)
			}
		}
	})
}

// If a step does not have its intended effect, the run says nothing about the lock.
func TestFailedStepMakesARunInconclusive(t *testing.T) {
	tests := []struct {
		name  string
		steps func(*chaos.Script)
	}{
		{name: "starting a running master", steps: func(s *chaos.Script) { s.Start("A") }},
		{
			name: "killing a dead master",
			steps: func(s *chaos.Script) {
				s.Kill("A")
				s.Kill("A")
			},
		},
		{name: "evicting a missing key", steps: func(s *chaos.Script) { s.Evict("A") }},
		{name: "a power loss without data", steps: func(s *chaos.Script) { s.PowerLoss("A") }},
		{
			name: "a pause after the lease",
			steps: func(s *chaos.Script) {
				s.Client(1).Acquire()
				s.Wait(2 * s.TTL)
				s.Client(1).Stop()
				s.Client(1).RequireLease()
			},
		},
		{
			name: "a power loss that finds only the counter",
			steps: func(s *chaos.Script) {
				s.Client(1).Acquire()
				s.Client(1).Leave()
				s.Wait(s.TTL / 2)
				s.PowerLoss("A")
			},
		},
		{
			name: "a failover that loses nothing",
			steps: func(s *chaos.Script) {
				s.Client(1).Acquire()
				s.Failover("A")
			},
		},
		{name: "resuming a running master", steps: func(s *chaos.Script) { s.Resume("A") }},
		{name: "partitioning an unknown master", steps: func(s *chaos.Script) { s.Client(1).Partition("F") }},
		{
			name:  "stopping at a point that is skipped",
			steps: func(s *chaos.Script) { s.Client(1).StopInAcquire(chaos.BeforeConfirm) },
		},
		{
			name: "expecting a lost reply without a request",
			steps: func(s *chaos.Script) {
				s.Client(1).LoseReply("A")
				s.Client(1).ExpectLostReply("A")
			},
		},
		{name: "expecting no quorum from healthy masters", steps: func(s *chaos.Script) { s.Client(1).ExpectNoQuorum() }},
		{name: "expecting a free lock to be held", steps: func(s *chaos.Script) { s.Client(1).ExpectHeld() }},
		{
			name: "acquiring without any master",
			steps: func(s *chaos.Script) {
				s.Client(1).Partition(s.Masters()...)
				s.Client(1).Acquire()
			},
		},
		{
			name: "checking an expired lease",
			steps: func(s *chaos.Script) {
				s.Client(1).Acquire()
				s.Wait(2 * s.TTL)
				s.Client(1).Check()
			},
		},
		{
			name: "acquiring with a dead client",
			steps: func(s *chaos.Script) {
				s.Client(1).Acquire()
				s.Client(1).Die()
				s.Client(1).Acquire()
			},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var stepErr error
			scenario := chaos.Scenario{Name: tt.name, TTL: time.Second, Play: func(s *chaos.Script) {
				tt.steps(s)
				stepErr = s.Err()
			}}

			history, verdict, err := sim.Play(scenario, schemeNamed(t, "redlock"), chaos.NoGuard, nil)

			assert.Error(t, stepErr, "history:\n%v", history)
			assert.Error(t, err, "history:\n%v", history)
			assert.Equal(t, chaos.Inconclusive, verdict.Outcome, "history:\n%v", history)
		})
	}
}

// The scenario sets back the clocks of masters A, B and C, and expects their keys to outlast the
// lease. Here the holder reaches a quorum without A, as it can on a busy machine. The jumps would
// prolong only two keys, so a grant to client 2 would not be the lock's fault.
func TestClockBackBlamesNoLockWhoseKeyIsLate(t *testing.T) {
	scenario := scenarioNamed(t, "clock-back")
	original := scenario.Play
	scenario.Play = func(s *chaos.Script) {
		s.Client(1).Partition("A")
		original(s)
	}

	history, verdict, err := sim.Play(scenario, schemeNamed(t, "redlock"), chaos.NoGuard, nil)

	assert.Error(t, err, "history:\n%v", history)
	assert.Equal(t, chaos.Inconclusive, verdict.Outcome, "history:\n%v", history)
}

// If a script expects a refusal, a grant is a break under every guard, and not just a failed step.
func TestGrantOfAHeldLockBreaksARun(t *testing.T) {
	grantsAll := schemeNamed(t, "no-lock")
	grantsAll.Masters = 5 // for the scripts to inject faults into
	scripts := map[string]func(*chaos.Script){
		"held": func(s *chaos.Script) {
			s.Client(1).Acquire()
			s.Client(2).ExpectHeld()
			s.Client(2).Acquire() // must be skipped
		},
		"no quorum": func(s *chaos.Script) {
			s.Client(1).Acquire()
			s.Client(2).Partition(s.Majority()...)
			s.Client(2).ExpectNoQuorum()
			s.Client(2).Acquire() // must be skipped
		},
	}
	expectARefusal := []string{"minority-down", "partition-asymmetric", "commit-before-release", "crash-rejoin"}
	for _, name := range expectARefusal {
		scripts[name] = scenarioNamed(t, name).Play
	}

	for name, script := range scripts {
		for _, guard := range chaos.Guards() {
			t.Run(name+"/"+string(guard), func(t *testing.T) {
				scenario := chaos.Scenario{Name: name, TTL: time.Second, Play: script}

				history, verdict, err := sim.Play(scenario, grantsAll, guard, nil)

				require.NoError(t, err, "history:\n%v", history)
				assert.Equal(t, chaos.Breaks, verdict.Outcome, "history:\n%v", history)
				require.Equal(t, 1, verdict.DoubleGrants, "history:\n%v", history)
				assert.Equal(t, chaos.DoubleGrant, history[len(history)-1].Kind, "the run must stop there:\n%v", history)
			})
		}
	}
}

func TestScenariosHaveUniqueNamesAndSources(t *testing.T) {
	seen := map[string]bool{}
	for _, s := range scenarios.All() {
		assert.NotEmpty(t, s.Source, s.Name)
		assert.NotEmpty(t, s.About, s.Name)
		assert.NotEmpty(t, s.Expect, s.Name)
		assert.NotContains(t, seen, s.Name)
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
		var backend interruptedBackend
		script := chaos.NewScript(backend, chaos.NewRecorder(backend.Now, nil), scenario, scheme, guard)

		scenario.Play(script)

		assert.Error(t, script.Err())
	})
}

// forEachCell runs a subtest for every scenario, with each of its schemes and guards.
func forEachCell(t *testing.T, test func(*testing.T, chaos.Scenario, chaos.Scheme, chaos.Guard)) {
	for _, scenario := range scenarios.All() {
		for name := range scenario.Expect {
			for _, guard := range scenario.Guards(name) {
				t.Run(fmt.Sprintf("%s/%s/%s", scenario.Name, name, guard), func(t *testing.T) {
					test(t, scenario, schemeNamed(t, name), guard)
				})
			}
		}
	}
}

func scenarioNamed(t *testing.T, name string) chaos.Scenario {
	t.Helper()
	scenario, err := scenarios.ByName(name)
	require.NoError(t, err)
	return scenario
}

func schemeNamed(t *testing.T, name string) chaos.Scheme {
	t.Helper()
	scheme, err := schemes.ByName(name)
	require.NoError(t, err)
	return scheme
}

// mustRun simulates a scenario, and stops the test if the run is inconclusive.
func mustRun(t *testing.T, scenario, scheme string, guard chaos.Guard) (chaos.History, check.Verdict) {
	t.Helper()
	history, verdict, err := sim.Play(scenarioNamed(t, scenario), schemeNamed(t, scheme), guard, nil)
	require.NoError(t, err, "history:\n%v", history)
	return history, verdict
}

// firstEvent returns the client's first event of the given kind, which must exist.
func firstEvent(t *testing.T, history chaos.History, client string, kind chaos.Kind) chaos.Event {
	t.Helper()
	i := slices.IndexFunc(history, func(e chaos.Event) bool { return e.Actor == client && e.Kind == kind })
	require.NotEqual(t, -1, i, "client %s has no event %q:\n%v", client, kind, history)
	return history[i]
}

// A scenario that expects a break is inconclusive if a slow master may have prevented it. A lock
// that prevents the break by itself must still hold.
func TestScenariosThatExpectABreakHoldIfTheLockSurvives(t *testing.T) {
	tests := []struct {
		name, scenario, scheme string
	}{
		{name: "a second shared master refuses", scenario: "crash-after-wrong-clock", scheme: "redlock-six"},
		{name: "the empty master does not vote", scenario: "crash-after-wrong-clock", scheme: "redlock-rejoin"},
		{name: "the replica is outvoted", scenario: "failover-after-wrong-clock", scheme: "redlock-four-of-five"},
		{name: "the token does not repeat", scenario: "crash-no-persistence", scheme: "redlock-one"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			scenario := scenarioNamed(t, tt.scenario)
			scenario.Expect = map[string]chaos.Expectation{tt.scheme: chaos.Everywhere(chaos.Breaks)}

			history, verdict, err := sim.Play(scenario, schemeNamed(t, tt.scheme), chaos.GuardReadsWrites, nil)

			require.NoError(t, err, "history:\n%v", history)
			assert.Equal(t, chaos.Holds, verdict.Outcome, "history:\n%v", history)
		})
	}
}
