package redlocktest_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sync/errgroup"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// In these scenarios, the values x and y start at 100. Call A adds 1 and call B adds 2, which is each
// call's s.amount. The fixtures are in helpers_test.go.
//
// A section is the body of a call, and a step is one of its requests or acquisitions. s.add takes two
// steps, a read and a write, and has a token argument for each. A step is guarded if it carries a
// token, so that the store can refuse a stale holder. guarded() is the correct section: it locks x,
// and adds to it with both steps guarded.
//
// A schedule is one interleaving of the two calls with at most one fault. It is broken if its outcome
// is wrong. The report holds what Explore has passed to its test's Log, Error and Fatal methods.

// setConcurrently sets x and y to the same value, in two goroutines. The write of x is always guarded.
func setConcurrently(guardY bool) section {
	return locked(func(ctx context.Context, s service, token redlock.Token) error {
		var g errgroup.Group
		g.Go(func() error { return s.set(ctx, "x", token, s.amount) })
		g.Go(func() error { return s.set(ctx, "y", tokenIf(guardY, token), s.amount) })
		return g.Wait()
	})
}

// perSlot adds to a value that belongs to its slot.
func perSlot(guard bool) section {
	return func(ctx context.Context, s service) error {
		return s.Client.Do(ctx, "x", func(ctx context.Context, l *redlock.Lock) error {
			token := tokenIf(guard, l.Token())
			return s.add(ctx, fmt.Sprint("slot ", l.Slot()), token, token)
		}, redlock.WithSlots(100))
	}
}

func TestExplorePassesCorrectCode(t *testing.T) {
	tests := []struct {
		name string
		call section
	}{
		{name: "a guard on the read and the write", call: guarded()},
		{name: "a minimum hold", call: guarded(redlock.WithMinHold(time.Hour))},
		{name: "a maximum wait", call: guarded(redlock.WithMaxWait(time.Hour))},
		{
			name: "a release in the background",
			call: guarded(redlock.WithBackgroundRelease(), redlock.WithAutoExtend(time.Minute)),
		},
		{name: "goroutines", call: setConcurrently(withGuard)},
		{
			name: "work that outlasts its TTL",
			call: func(ctx context.Context, s service) error {
				return s.Client.Do(ctx, "x", func(ctx context.Context, l *redlock.Lock) error {
					time.Sleep(redlock.MinTTL)
					return s.add(ctx, "x", l.Token(), l.Token())
				}, redlock.WithTTL(redlock.MinTTL))
			},
		},
		{name: "slots with their own data", call: perSlot(withGuard)},
		{
			name: "a retry after a refusal",
			call: func(ctx context.Context, s service) error {
				for {
					if err := guarded()(ctx, s); !errors.Is(err, fence.ErrStale) {
						return err
					}
				}
			},
		},
		{
			name: "retries until the lease expires",
			call: locked(func(ctx context.Context, s service, token redlock.Token) error {
				for {
					if err := s.add(ctx, "x", token, token); !errors.Is(err, fence.ErrStale) {
						return err
					}
				}
			}),
		},
		{
			name: "a wait for the end of the lease",
			call: locked(func(ctx context.Context, s service, token redlock.Token) error {
				err := s.add(ctx, "x", token, token)
				if errors.Is(err, fence.ErrStale) {
					<-ctx.Done()
				}
				return err
			}),
		},
		{
			name: "a nested call",
			call: locked(func(ctx context.Context, s service, _ redlock.Token) error {
				return guarded(redlock.WithReentrant())(ctx, s)
			}),
		},
		{
			name: "a job that skips a taken lock and never releases",
			call: func(ctx context.Context, s service) error {
				l, err := s.Client.TryAcquire(ctx, "x")
				if errors.Is(err, redlock.ErrHeld) {
					return nil
				}
				return s.add(l.Context(), "x", l.Token(), l.Token())
			},
		},
		{
			name: "a job that only reads if the lock is taken",
			call: func(ctx context.Context, s service) error {
				err := guarded(redlock.WithMaxWait(0))(ctx, s)
				if errors.Is(err, redlock.ErrHeld) {
					_, err = s.get(ctx, "x", noToken)
				}
				return err
			},
		},
		{
			name: "polling for the lock",
			call: func(ctx context.Context, s service) error {
				for {
					if l, err := s.Client.TryAcquire(ctx, "x"); err == nil {
						defer l.Release(ctx)
						return s.add(l.Context(), "x", l.Token(), l.Token())
					}
				}
			},
		},
		{
			name: "AcquireAll",
			call: func(ctx context.Context, s service) error {
				all, err := s.Client.AcquireAll(ctx, []string{"x", s.ownName()})
				if err != nil {
					return err
				}
				defer all.Release(ctx)
				token := all.Lock("x").Token()
				return s.add(all.Context(), "x", token, token)
			},
		},
		{
			name: "a call that fails after the other",
			call: locked(func(ctx context.Context, s service, token redlock.Token) error {
				if value, err := s.get(ctx, "x", token); err != nil || value != 100 {
					return errors.Join(err, errors.New("sold out"))
				}
				return s.set(ctx, "x", token, s.amount)
			}),
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			report := explore(t, newScenario(tt.call, tt.call))

			assertPasses(t, report)
		})
	}
}

// The name of the broken schedule starts with the fault that Explore has injected:
//
//   - overlap: none, the calls merely run at the same time
//   - pause: a call is paused until its lease expires
//   - unnoticed: a call loses its lock without noticing
//   - late: a request times out, but still takes effect
func TestExploreFindsEachBug(t *testing.T) {
	tests := []struct {
		name      string
		wantFault string // the kind of fault that exposes the bug
		call      section
	}{
		{name: "no guard", wantFault: "pause", call: unguarded},
		{
			name:      "a guard only on the write",
			wantFault: "unnoticed",
			call: locked(func(ctx context.Context, s service, token redlock.Token) error {
				return s.add(ctx, "x", noToken, token)
			}),
		},
		{
			name:      "a guard only on the read",
			wantFault: "pause",
			call: locked(func(ctx context.Context, s service, token redlock.Token) error {
				return s.add(ctx, "x", token, noToken)
			}),
		},
		{
			name:      "an ignored refusal",
			wantFault: "unnoticed",
			call: locked(func(ctx context.Context, s service, token redlock.Token) error {
				if err := s.add(ctx, "x", token, token); !errors.Is(err, fence.ErrStale) {
					return err
				}
				return nil
			}),
		},
		{
			name:      "a retry after a timeout",
			wantFault: "late",
			call: locked(func(ctx context.Context, s service, token redlock.Token) error {
				if err := s.add(ctx, "x", token, token); !errors.Is(err, context.DeadlineExceeded) {
					return err
				}
				return s.add(ctx, "x", token, token)
			}),
		},
		{name: "readers that write", wantFault: "overlap", call: guarded(redlock.WithShared())},
		{name: "slots that share a guard", wantFault: "overlap", call: guarded(redlock.WithSlots(2))},
		{name: "slots without a guard", wantFault: "pause", call: perSlot(withoutGuard)},
		{
			name:      "two locks for one guard",
			wantFault: "overlap",
			call: func(ctx context.Context, s service) error {
				return s.Client.Do(ctx, s.ownName(), func(ctx context.Context, l *redlock.Lock) error {
					return s.add(ctx, "x", l.Token(), l.Token())
				})
			},
		},
		{
			name:      "AcquireAll with the token of another lock",
			wantFault: "pause",
			call: func(ctx context.Context, s service) error {
				all, err := s.Client.AcquireAll(ctx, []string{"x", s.ownName()})
				if err != nil {
					return err
				}
				defer all.Release(ctx)
				wrongToken := all.Locks()[0].Token() // of the lock "1" or "2", which sorts before "x"
				return s.add(all.Context(), "x", wrongToken, wrongToken)
			},
		},
		{name: "a goroutine without the token", wantFault: "pause", call: setConcurrently(withoutGuard)},
		{
			name:      "a read before the lock",
			wantFault: "overlap",
			call: func(ctx context.Context, s service) error {
				value, _ := s.get(ctx, "x", noToken) // the bug shows even if no request fails
				return s.Client.Do(ctx, "x", func(ctx context.Context, l *redlock.Lock) error {
					return s.set(ctx, "x", l.Token(), value+s.amount)
				})
			},
		},
		{
			name:      "work without the lock if it is taken",
			wantFault: "overlap",
			call: func(ctx context.Context, s service) error {
				if err := guarded(redlock.WithMaxWait(time.Hour))(ctx, s); !errors.Is(err, redlock.ErrHeld) {
					return err
				}
				return s.add(ctx, "x", noToken, noToken)
			},
		},
		{
			name:      "a write after the end of the call",
			wantFault: "overlap",
			call: locked(func(ctx context.Context, s service, token redlock.Token) error {
				value, err := s.get(ctx, "x", token)
				if err == nil {
					go s.set(context.WithoutCancel(ctx), "x", token, value+s.amount)
				}
				return err
			}),
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			report := explore(t, newScenario(tt.call, tt.call))

			assert.Contains(t, report.Errors, `Replay: "`+tt.wantFault)
		})
	}
}

// The schedule "pause-A3-B3" pauses A at its third step, while B takes three steps.
func TestExploreReportsTheShortestTraceAndReplaysIt(t *testing.T) {
	s := newScenario(unguarded, unguarded)
	const trace = `
A acquires "x" -> token1   (lines)
A GET x   (lines)
A is PAUSED as it sends its next step, and its lease expires
    B acquires "x" -> token2   (lines)
    B GET x   (lines)
    B SET x 102   (lines)
    B returns nil
A wakes up; its step has already passed every context check
A SET x 101   (lines)
A returns an error: redlock: lock "x": lease expired`
	lines := regexp.MustCompile(`helpers_test.go:\d+( < helpers_test.go:\d+)*`)
	maskLines := func(text string) string { return lines.ReplaceAllString(text, "lines") }

	// A full search finds the lost update, and names its schedule.
	found := explore(t, s)
	assert.Contains(t, maskLines(found.Errors), trace)
	assert.Contains(t, found.Errors, "The state is map[x:101 y:100]")
	assert.Contains(t, found.Errors, `"pause-A3-B3"`)

	// With that name, a single run reproduces the trace.
	s.Replay = "pause-A3-B3"
	replayed := explore(t, s)
	assert.Contains(t, maskLines(replayed.Errors), trace)
	assert.Contains(t, replayed.Errors, "(1 run")

	s.Replay = "pause-A2-B1" // a schedule that passes must not hide the broken one
	searchedAgain := explore(t, s)
	assert.Contains(t, searchedAgain.Log, "Remove Scenario.Replay")
	assert.Contains(t, searchedAgain.Errors, `"pause-A3-B3"`)
}

func TestExploreChecksWhatACallObserves(t *testing.T) {
	move := locked(func(ctx context.Context, s service, token redlock.Token) error {
		return s.Step(ctx, "MOVE", func(context.Context) error {
			return s.store.do("x", token, func() {
				s.store.values["x"]--
				s.store.values["y"]++
			})
		})
	})
	const withRecheck, withoutRecheck = true, false
	// sum observes x+y, which move keeps at 200. Only a final guarded read can reveal a move in between.
	sum := func(recheck bool) section {
		return func(ctx context.Context, s service) error {
			return s.Client.Do(ctx, "x", func(ctx context.Context, l *redlock.Lock) error {
				x, errX := s.get(ctx, "x", l.Token())
				y, errY := s.get(ctx, "y", noToken)
				s.Observe(x + y)
				if recheck && errY == nil {
					_, errY = s.get(ctx, "x", l.Token())
				}
				return errors.Join(errX, errY)
			}, redlock.WithShared())
		}
	}

	rechecked := explore(t, newScenario(move, sum(withRecheck)))
	assertPasses(t, rechecked)

	unchecked := explore(t, newScenario(move, sum(withoutRecheck)))
	assert.Contains(t, unchecked.Errors, "B observes [201]", "x = 100 from before the move, and y = 101 from after it")
}

// addToXThenY is guarded, but a fault can stop it between its two updates.
var addToXThenY = locked(func(ctx context.Context, s service, token redlock.Token) error {
	if err := s.add(ctx, "x", token, token); err != nil {
		return err
	}
	return s.add(ctx, "y", token, token)
})

func TestExploreFailsHalfDoneWorkByDefault(t *testing.T) {
	report := explore(t, newScenario(addToXThenY, addToXThenY))

	assert.Contains(t, report.Errors, "must not be half done")
}

// This Check only requires that y includes each successful call.
func TestExploreLetsCheckAllowHalfDoneWork(t *testing.T) {
	s, data := newScenarioWithStore(addToXThenY, addToXThenY)
	s.Check = func(errA, errB error) error {
		y := data.values["y"]
		lostA := errA == nil && y%2 == 0 // only A's 1 can make y odd
		lostB := errB == nil && y < 102  // B's 2 brings y to at least 102
		if lostA || lostB {
			return fmt.Errorf("y is %d", y)
		}
		return nil
	}

	report := explore(t, s)

	assertPasses(t, report)
}

func TestExploreReportsAnErrorFromCheck(t *testing.T) {
	s := newScenario(addToXThenY, addToXThenY)
	s.Check = func(errA, _ error) error { return errA } // some faults make A fail

	report := explore(t, s)

	assert.Contains(t, report.Errors, "Check fails: ")
}

// A forced pause made the lease expire, so a longer one would not help.
func TestExploreLeavesTheLeaseLengthAndItsRemediesOutOfItsReport(t *testing.T) {
	reportsItsError := func(ctx context.Context, s service) error {
		err := unguarded(ctx, s)
		return s.Step(ctx, "REPORT", func(context.Context) error { return err })
	}
	s := newScenario(reportsItsError, unguarded)
	s.Check = func(errA, _ error) error { return errA }
	s.Replay = "pause-A3-B3"

	report := explore(t, s)

	const expired = `redlock: lock "x": lease expired; the function has finished`
	assert.Contains(t, report.Errors, "A returns an error: "+expired)
	assert.Contains(t, report.Errors, "Check fails: "+expired)
	assert.NotContains(t, report.Errors, "WithAutoExtend")
}

func TestExploreRefusesATestThatCannotFail(t *testing.T) {
	tests := []struct {
		name       string
		call       section
		wantReason string
	}{
		{
			name:       "no lock",
			call:       func(ctx context.Context, s service) error { return s.add(ctx, "x", noToken, noToken) },
			wantReason: "no call took a lock",
		},
		{
			name: "no wrapped request",
			call: locked(func(_ context.Context, s service, _ redlock.Token) error {
				return s.store.increment("x")
			}),
			wantReason: "A took no step",
		},
		{
			name: "all work before the lock",
			call: func(ctx context.Context, s service) error {
				addErr := s.add(ctx, "x", noToken, noToken)
				onlyLock := locked(func(context.Context, service, redlock.Token) error { return nil })
				return errors.Join(addErr, onlyLock(ctx, s))
			},
			wantReason: "no call took a step after acquiring its lock",
		},
		{
			name: "a write of the initial value",
			call: locked(func(ctx context.Context, s service, token redlock.Token) error {
				return s.set(ctx, "x", token, 100)
			}),
			wantReason: "the calls change nothing",
		},
		{
			name: "a wrapped read and an unwrapped write",
			call: locked(func(ctx context.Context, s service, token redlock.Token) error {
				if _, err := s.get(ctx, "x", token); err != nil {
					return err
				}
				return s.store.do("x", noToken, func() { s.store.values["x"] += s.amount })
			}),
			wantReason: "no step changes the state",
		},
		{
			name: "a token in the state",
			call: locked(func(ctx context.Context, s service, token redlock.Token) error {
				return s.set(ctx, "x", token, int(token%1e9))
			}),
			wantReason: "the state is not repeatable",
		},
		{
			name:       "a call that always fails",
			call:       func(context.Context, service) error { return errors.New("no table") },
			wantReason: "A fails without a fault: no table",
		},
		{
			name:       "a call that panics",
			call:       func(context.Context, service) error { panic("no table") },
			wantReason: "A panics: no table",
		},
		{
			name: "an endless loop",
			call: func(ctx context.Context, s service) error {
				for {
					if _, err := s.get(ctx, "x", noToken); err != nil {
						return err
					}
				}
			},
			wantReason: "a call never stops taking steps",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			report := explore(t, newScenario(tt.call, tt.call))

			assert.Contains(t, report.Fatal, "nothing was tested: "+tt.wantReason)
		})
	}
}

func TestExploreRefusesAnEmptyScenario(t *testing.T) {
	report := explore(t, redlocktest.Scenario{})

	assert.Contains(t, report.Fatal, "needs A, Reset and State")
}

func TestExploreWarnsOfLocksInOppositeOrders(t *testing.T) {
	lockBoth := func(outer, inner string) section {
		return func(ctx context.Context, s service) error {
			return s.Client.Do(ctx, outer, func(ctx context.Context, _ *redlock.Lock) error {
				return s.Client.Do(ctx, inner, func(ctx context.Context, _ *redlock.Lock) error {
					return guarded()(ctx, s)
				})
			})
		}
	}

	report := explore(t, newScenario(lockBoth("1", "2"), lockBoth("2", "1")))

	assert.Contains(t, report.Log, "warning: each call can wait for a lock that the other holds")
	assert.Contains(t, report.Log, "no schedule is broken")
}

func TestExploreCountsItsSchedules(t *testing.T) {
	report := explore(t, againstItself(guarded()))

	// A fault can hit either of A's two requests, GET and SET. Meanwhile B takes up to three steps:
	// acquire, GET and SET. For each request, that makes 11 schedules:
	//
	//   - 3 pauses and 3 unnoticed losses, during which B takes 1, 2 or 3 steps
	//   - 4 late requests, during which B takes 0 to 3 steps
	//   - 1 overlap; the other 2 are skipped, because B is locked out at its first step
	assert.Contains(t, report.Log, "22 run, 4 skipped")
}

// Explore runs one call at a time. Here a call can block on a row lock that the paused call holds, as
// in a database. Explore must then resume the paused call, or both would hang. The row lock makes the
// code correct without a token.
func TestExplorePassesTheTurnIfAStepWaitsForTheOtherCall(t *testing.T) {
	var row chan struct{} // is full while a transaction has locked the row
	call := locked(func(ctx context.Context, s service, _ redlock.Token) error {
		s.BeforeStep(ctx, "LOCK")
		row <- struct{}{}
		defer func() { <-row }()
		s.BeforeStep(context.Background(), "GET")
		value := s.store.values["x"]
		s.BeforeStep(context.Background(), "SET")
		return s.store.do("x", noToken, func() { s.store.values["x"] = value + s.amount })
	})
	s := newScenario(call, call)
	beforeEachRun(&s, func() { row = make(chan struct{}, 1) })

	report := explore(t, s)

	assertPasses(t, report)
}

// The counts are twice those of TestExploreCountsItsSchedules, because both A and B get faults here.
func TestExploreSkipsNothingForASlowResource(t *testing.T) {
	slow := func(guardRead bool) section {
		return locked(func(ctx context.Context, s service, token redlock.Token) error {
			value, err := s.get(ctx, "x", tokenIf(guardRead, token))
			if err != nil {
				return err
			}
			time.Sleep(30 * time.Second)
			return s.set(ctx, "x", token, value+s.amount)
		})
	}

	correct := explore(t, newScenario(slow(withGuard), slow(withGuard)))
	assert.Contains(t, correct.Log, "no schedule is broken: 44 run, 8 skipped")

	unguardedRead := explore(t, newScenario(slow(withoutGuard), slow(withoutGuard)))
	assert.Contains(t, unguardedRead.Errors, "broken schedules: 4 (44 run")
}

// Each poll is a step, and Explore gives up on a call that never stops taking steps. It must not do so
// if the call polls only because the other call is slow. The flag busy is the mutex that they poll
// for.
func TestExploreLetsACallPollForASlowOne(t *testing.T) {
	const (
		pollInterval = time.Millisecond
		stall        = 6 * time.Second

		// The stall has room for at most 6000 polls. This number leaves a margin below that, and still exceeds
		// the number of steps after which Explore normally gives up on a call.
		manyPolls int64 = 4000
	)
	var busy atomic.Bool
	var polls atomic.Int64
	call := locked(func(ctx context.Context, s service, token redlock.Token) error {
		s.BeforeStep(context.Background(), "TRY")
		for !busy.CompareAndSwap(false, true) {
			polls.Add(1)
			time.Sleep(pollInterval)
			s.BeforeStep(context.Background(), "TRY")
		}
		defer busy.Store(false)

		err := s.add(ctx, "x", token, token)
		if polls.Load() > 0 && polls.Load() < manyPolls { // the machine stalls once, while the other call polls
			time.Sleep(stall)
		}
		return err
	})

	report := explore(t, againstItself(call))

	assertPasses(t, report)
	assert.GreaterOrEqual(t, polls.Load(), manyPolls, "the stall must have caused many polls")
}

func TestExploreFailsCallsThatHang(t *testing.T) {
	hang := func(ctx context.Context, s service) error {
		s.Client.Acquire(ctx, "x") // the report shows whether this succeeded
		<-ctx.Done()
		return ctx.Err()
	}

	report := explore(t, newScenario(hang, hang))

	assert.Regexp(t, `no call has made progress for 2m0s\s+A acquires "x"`, report.Fatal)
}
