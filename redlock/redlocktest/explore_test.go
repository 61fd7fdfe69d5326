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
// call's s.n. The fixtures are in helpers_test.go.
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
		g.Go(func() error { return s.set(ctx, "x", token, s.n) })
		g.Go(func() error { return s.set(ctx, "y", tokenIf(guardY, token), s.n) })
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
				all, err := s.Client.AcquireAll(ctx, []string{"x", fmt.Sprint(s.n)})
				if err != nil {
					return err
				}
				defer all.Release(ctx)
				return s.add(all.Context(), "x", all.Lock("x").Token(), all.Lock("x").Token())
			},
		},
		{
			name: "a call that fails after the other",
			call: locked(func(ctx context.Context, s service, token redlock.Token) error {
				if value, err := s.get(ctx, "x", token); err != nil || value != 100 {
					return errors.Join(err, errors.New("sold out"))
				}
				return s.set(ctx, "x", token, s.n)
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
		name  string
		fault string // the kind of fault that exposes the bug
		call  section
	}{
		{name: "no guard", fault: "pause", call: unguarded},
		{
			name:  "a guard only on the write",
			fault: "unnoticed",
			call: locked(func(ctx context.Context, s service, token redlock.Token) error {
				return s.add(ctx, "x", noToken, token)
			}),
		},
		{
			name:  "a guard only on the read",
			fault: "pause",
			call: locked(func(ctx context.Context, s service, token redlock.Token) error {
				return s.add(ctx, "x", token, noToken)
			}),
		},
		{
			name:  "an ignored refusal",
			fault: "unnoticed",
			call: locked(func(ctx context.Context, s service, token redlock.Token) error {
				if err := s.add(ctx, "x", token, token); !errors.Is(err, fence.ErrStale) {
					return err
				}
				return nil
			}),
		},
		{
			name:  "a retry after a timeout",
			fault: "late",
			call: locked(func(ctx context.Context, s service, token redlock.Token) error {
				if err := s.add(ctx, "x", token, token); !errors.Is(err, context.DeadlineExceeded) {
					return err
				}
				return s.add(ctx, "x", token, token)
			}),
		},
		{name: "readers that write", fault: "overlap", call: guarded(redlock.WithShared())},
		{name: "slots that share a guard", fault: "overlap", call: guarded(redlock.WithSlots(2))},
		{name: "slots without a guard", fault: "pause", call: perSlot(withoutGuard)},
		{
			name:  "two locks for one guard",
			fault: "overlap",
			call: func(ctx context.Context, s service) error {
				return s.Client.Do(ctx, fmt.Sprint(s.n), func(ctx context.Context, l *redlock.Lock) error {
					return s.add(ctx, "x", l.Token(), l.Token())
				})
			},
		},
		{
			name:  "AcquireAll with the token of another lock",
			fault: "pause",
			call: func(ctx context.Context, s service) error {
				all, err := s.Client.AcquireAll(ctx, []string{"x", fmt.Sprint(s.n)})
				if err != nil {
					return err
				}
				defer all.Release(ctx)
				wrongToken := all.Locks()[0].Token() // of the lock "1" or "2", which sorts before "x"
				return s.add(all.Context(), "x", wrongToken, wrongToken)
			},
		},
		{name: "a goroutine without the token", fault: "pause", call: setConcurrently(withoutGuard)},
		{
			name:  "a read before the lock",
			fault: "overlap",
			call: func(ctx context.Context, s service) error {
				value, _ := s.get(ctx, "x", noToken)
				return s.Client.Do(ctx, "x", func(ctx context.Context, l *redlock.Lock) error {
					return s.set(ctx, "x", l.Token(), value+s.n)
				})
			},
		},
		{
			name:  "work without the lock if it is taken",
			fault: "overlap",
			call: func(ctx context.Context, s service) error {
				if err := guarded(redlock.WithMaxWait(time.Hour))(ctx, s); !errors.Is(err, redlock.ErrHeld) {
					return err
				}
				return s.add(ctx, "x", noToken, noToken)
			},
		},
		{
			name:  "a write after the end of the call",
			fault: "overlap",
			call: locked(func(ctx context.Context, s service, token redlock.Token) error {
				value, err := s.get(ctx, "x", token)
				if err == nil {
					go s.set(context.WithoutCancel(ctx), "x", token, value+s.n)
				}
				return err
			}),
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			report := explore(t, newScenario(tt.call, tt.call))

			assert.Contains(t, report.Errors, `Replay: "`+tt.fault)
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
				x, err1 := s.get(ctx, "x", l.Token())
				y, err2 := s.get(ctx, "y", noToken)
				s.Observe(x + y)
				if recheck && err2 == nil {
					_, err2 = s.get(ctx, "x", l.Token())
				}
				return errors.Join(err1, err2)
			}, redlock.WithShared())
		}
	}

	rechecked := explore(t, newScenario(move, sum(withRecheck)))
	assertPasses(t, rechecked)

	unchecked := explore(t, newScenario(move, sum(withoutRecheck)))
	assert.Contains(t, unchecked.Errors, "B observes [201]", "x = 100 from before the move, and y = 101 from after it")
}

func TestExploreLetsCheckAllowHalfDoneWork(t *testing.T) {
	both := locked(func(ctx context.Context, s service, token redlock.Token) error {
		if err := s.add(ctx, "x", token, token); err != nil {
			return err
		}
		return s.add(ctx, "y", token, token)
	})
	s, data := newScenarioWithStore(both, both)

	// By default, a call that updates x but not y is a failure.
	assert.Contains(t, explore(t, s).Errors, "must not be half done")

	// A Check replaces that rule. This one only requires that y includes each successful call.
	clear(data.marks) // forget the old tokens, because each Explore has new masters
	s.Check = func(a, b error) error {
		y := data.values["y"]
		lostA := a == nil && y%2 == 0 // only A's 1 can make y odd
		lostB := b == nil && y < 102  // B's 2 brings y to at least 102
		if lostA || lostB {
			return fmt.Errorf("y is %d", y)
		}
		return nil
	}
	assertPasses(t, explore(t, s))

	// An error from Check fails the test. This Check returns one whenever a fault makes A fail.
	clear(data.marks)
	s.Check = func(a, _ error) error { return a }
	assert.Contains(t, explore(t, s).Errors, "Check fails: ")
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
				return s.store.do("x", noToken, func() { s.store.values["x"]++ })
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
				return s.store.do("x", noToken, func() { s.store.values["x"] += s.n })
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
	call := func(ctx context.Context, s service) error {
		outer, inner := fmt.Sprint(s.n), fmt.Sprint(3-s.n) // "1" and "2" in A, and the reverse in B
		return s.Client.Do(ctx, outer, func(ctx context.Context, _ *redlock.Lock) error {
			return s.Client.Do(ctx, inner, func(ctx context.Context, _ *redlock.Lock) error {
				return guarded()(ctx, s)
			})
		})
	}

	report := explore(t, newScenario(call, call))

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
		return s.store.do("x", noToken, func() { s.store.values["x"] = value + s.n })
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
			return s.set(ctx, "x", token, value+s.n)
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
	const manyPolls int64 = 4000 // at one per millisecond, they fit into one stall of 6 s
	var busy atomic.Bool
	var polls atomic.Int64
	call := locked(func(ctx context.Context, s service, token redlock.Token) error {
		s.BeforeStep(context.Background(), "TRY")
		for !busy.CompareAndSwap(false, true) {
			polls.Add(1)
			time.Sleep(time.Millisecond)
			s.BeforeStep(context.Background(), "TRY")
		}
		defer busy.Store(false)

		err := s.add(ctx, "x", token, token)
		if polls.Load() > 0 && polls.Load() < manyPolls { // the machine stalls once, while the other call polls
			time.Sleep(6 * time.Second)
		}
		return err
	})

	report := explore(t, againstItself(call))

	assertPasses(t, report)
	assert.GreaterOrEqual(t, polls.Load(), manyPolls, "the stall must have caused many polls")
}

func TestExploreFailsCallsThatHang(t *testing.T) {
	hang := func(ctx context.Context, s service) error {
		s.Client.Acquire(ctx, "x")
		<-ctx.Done()
		return ctx.Err()
	}

	report := explore(t, newScenario(hang, hang))

	assert.Regexp(t, `no call has made progress for 2m0s\s+A acquires "x"`, report.Fatal)
}
