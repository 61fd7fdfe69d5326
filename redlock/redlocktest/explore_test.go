package redlocktest_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quorumlock/quorumlock/internal/testenv/verdict"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// A store has numbers by key. It checks each token but noToken.
type store struct {
	mu     sync.Mutex
	values map[string]int
	marks  map[string]redlock.Token // Reset keeps them
}

const noToken = 0

func (s *store) do(key string, token redlock.Token, operation func()) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if token != noToken {
		if token < s.marks[key] {
			return fence.ErrStale
		}
		s.marks[key] = token
	}
	operation()
	return nil
}

// A service is the code under test. It adds n.
type service struct {
	*redlocktest.Process
	store *store
	n     int
}

type section func(ctx context.Context, s service) error

func (s service) get(ctx context.Context, key string, token redlock.Token) (int, error) {
	var value int
	err := s.Step(ctx, "GET "+key, func(context.Context) error { return s.store.do(key, token, func() { value = s.store.values[key] }) })
	if err != nil {
		return 0, err
	}
	return value, nil
}

func (s service) set(ctx context.Context, key string, token redlock.Token, value int) error {
	return s.Step(ctx, fmt.Sprint("SET ", key, " ", value), func(context.Context) error {
		return s.store.do(key, token, func() { s.store.values[key] = value })
	})
}

func (s service) add(ctx context.Context, key string, read, write redlock.Token) error {
	value, err := s.get(ctx, key, read)
	if err != nil {
		return err
	}
	return s.set(ctx, key, write, value+s.n)
}

func guarded(opts ...redlock.Option) section {
	return func(ctx context.Context, s service) error {
		return s.Client.Do(ctx, "x", func(ctx context.Context, l *redlock.Lock) error { return s.add(ctx, "x", l.Token(), l.Token()) }, opts...)
	}
}

func locked(f func(ctx context.Context, s service, token redlock.Token) error) section {
	return func(ctx context.Context, s service) error {
		return s.Client.Do(ctx, "x", func(ctx context.Context, l *redlock.Lock) error { return f(ctx, s, l.Token()) })
	}
}

var unguarded = locked(func(ctx context.Context, s service, _ redlock.Token) error { return s.add(ctx, "x", noToken, noToken) })

func scenario(a, b section) (redlocktest.Scenario, *store) {
	data := &store{marks: map[string]redlock.Token{}}
	return redlocktest.Scenario{
		A:     func(ctx context.Context, p *redlocktest.Process) error { return a(ctx, service{p, data, 1}) },
		B:     func(ctx context.Context, p *redlocktest.Process) error { return b(ctx, service{p, data, 2}) },
		Reset: func() error { return data.do("", noToken, func() { data.values = map[string]int{"x": 100, "y": 100} }) },
		State: func() (state any, err error) {
			err = data.do("", noToken, func() { state = maps.Clone(data.values) })
			return state, err
		},
	}, data
}

// explore runs in virtual time, so that a busy machine changes no story and no count.
func explore(t *testing.T, s redlocktest.Scenario) (r verdict.Report) {
	synctest.Test(t, func(t *testing.T) { r = exploreInRealTime(t, s) })
	return r
}

func exploreInRealTime(t *testing.T, s redlocktest.Scenario) verdict.Report {
	return verdict.Of(t, func(t testing.TB) { redlocktest.Explore(t, s) })
}

func assertPasses(t *testing.T, r verdict.Report) {
	t.Helper()
	if r.Errors != "" || r.Fatal != "" || !strings.HasPrefix(r.Log, "redlocktest: no schedule is broken") {
		t.Errorf("want a pass without a warning, got:\n%v", r)
	}
}

func assertMatches(t *testing.T, text string, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(text) {
			t.Errorf("want %q in:\n%s", pattern, text)
		}
	}
}

// setConcurrently sets x and y to the same value, in two goroutines. It passes its token for y only if both is set.
func setConcurrently(both bool) section {
	return locked(func(ctx context.Context, s service, token redlock.Token) error {
		var g errgroup.Group
		g.Go(func() error { return s.set(ctx, "x", token, s.n) })
		g.Go(func() error { return s.set(ctx, "y", map[bool]redlock.Token{true: token}[both], s.n) })
		return g.Wait()
	})
}

// perSlot adds to a value that belongs to its slot.
func perSlot(guard bool) section {
	return func(ctx context.Context, s service) error {
		return s.Client.Do(ctx, "x", func(ctx context.Context, l *redlock.Lock) error {
			token := map[bool]redlock.Token{true: l.Token()}[guard]
			return s.add(ctx, fmt.Sprint("slot ", l.Slot()), token, token)
		}, redlock.WithSlots(100))
	}
}

func TestExplorePassesCorrectCode(t *testing.T) {
	for name, call := range map[string]section{
		"a guard on the read and the write": guarded(),
		"a minimum hold":                    guarded(redlock.WithMinHold(time.Hour)),
		"a maximum wait":                    guarded(redlock.WithMaxWait(time.Hour)),
		"a release in the background":       guarded(redlock.WithBackgroundRelease(), redlock.WithAutoExtend(time.Minute)),
		"goroutines":                        setConcurrently(true),
		"work that outlasts its TTL": func(ctx context.Context, s service) error {
			return s.Client.Do(ctx, "x", func(ctx context.Context, l *redlock.Lock) error {
				time.Sleep(redlock.MinTTL)
				return s.add(ctx, "x", l.Token(), l.Token())
			}, redlock.WithTTL(redlock.MinTTL))
		},
		"slots with their own data": perSlot(true),
		"a retry after a refusal": func(ctx context.Context, s service) error {
			for {
				if err := guarded()(ctx, s); !errors.Is(err, fence.ErrStale) {
					return err
				}
			}
		},
		"retries until the lease ends": locked(func(ctx context.Context, s service, token redlock.Token) error {
			for {
				if err := s.add(ctx, "x", token, token); !errors.Is(err, fence.ErrStale) {
					return err
				}
			}
		}),
		"a wait for the end of the lease": locked(func(ctx context.Context, s service, token redlock.Token) error {
			err := s.add(ctx, "x", token, token)
			if errors.Is(err, fence.ErrStale) {
				<-ctx.Done()
			}
			return err
		}),
		"a nested call": locked(func(ctx context.Context, s service, _ redlock.Token) error {
			return guarded(redlock.WithReentrant())(ctx, s)
		}),
		"a job that skips a taken lock and never releases": func(ctx context.Context, s service) error {
			l, err := s.Client.TryAcquire(ctx, "x")
			if errors.Is(err, redlock.ErrHeld) {
				return nil
			}
			return s.add(l.Context(), "x", l.Token(), l.Token())
		},
		"a job that only reads if the lock is taken": func(ctx context.Context, s service) error {
			err := guarded(redlock.WithMaxWait(0))(ctx, s)
			if errors.Is(err, redlock.ErrHeld) {
				_, err = s.get(ctx, "x", noToken)
			}
			return err
		},
		"polling for the lock": func(ctx context.Context, s service) error {
			for {
				if l, err := s.Client.TryAcquire(ctx, "x"); err == nil {
					defer l.Release(ctx)
					return s.add(l.Context(), "x", l.Token(), l.Token())
				}
			}
		},
		"AcquireAll": func(ctx context.Context, s service) error {
			all, err := s.Client.AcquireAll(ctx, []string{"x", fmt.Sprint(s.n)})
			if err != nil {
				return err
			}
			defer all.Release(ctx)
			return s.add(all.Context(), "x", all.Lock("x").Token(), all.Lock("x").Token())
		},
		"a call that fails after the other": locked(func(ctx context.Context, s service, token redlock.Token) error {
			if value, err := s.get(ctx, "x", token); err != nil || value != 100 {
				return errors.Join(err, errors.New("sold out"))
			}
			return s.set(ctx, "x", token, s.n)
		}),
	} {
		t.Run(name, func(t *testing.T) {
			s, _ := scenario(call, call)
			assertPasses(t, explore(t, s))
		})
	}
}

func TestExploreFindsEachBug(t *testing.T) {
	for _, c := range []struct {
		name, fault string
		call        section
	}{
		{"no guard", "pause", unguarded},
		{"a guard only on the write", "unnoticed", locked(func(ctx context.Context, s service, token redlock.Token) error {
			return s.add(ctx, "x", noToken, token)
		})},
		{"a guard only on the read", "pause", locked(func(ctx context.Context, s service, token redlock.Token) error {
			return s.add(ctx, "x", token, noToken)
		})},
		{"an ignored refusal", "unnoticed", locked(func(ctx context.Context, s service, token redlock.Token) error {
			if err := s.add(ctx, "x", token, token); !errors.Is(err, fence.ErrStale) {
				return err
			}
			return nil
		})},
		{"a retry after a timeout", "late", locked(func(ctx context.Context, s service, token redlock.Token) error {
			if err := s.add(ctx, "x", token, token); !errors.Is(err, context.DeadlineExceeded) {
				return err
			}
			return s.add(ctx, "x", token, token)
		})},
		{"readers that write", "overlap", guarded(redlock.WithShared())},
		{"slots that share a guard", "overlap", guarded(redlock.WithSlots(2))},
		{"slots without a guard", "pause", perSlot(false)},
		{"two locks for one guard", "overlap", func(ctx context.Context, s service) error {
			return s.Client.Do(ctx, fmt.Sprint(s.n), func(ctx context.Context, l *redlock.Lock) error { return s.add(ctx, "x", l.Token(), l.Token()) })
		}},
		{"AcquireAll with the token of another lock", "pause", func(ctx context.Context, s service) error {
			all, err := s.Client.AcquireAll(ctx, []string{"x", fmt.Sprint(s.n)})
			if err != nil {
				return err
			}
			defer all.Release(ctx)
			return s.add(all.Context(), "x", all.Locks()[0].Token(), all.Locks()[0].Token())
		}},
		{"a goroutine without the token", "pause", setConcurrently(false)},
		{"a read before the lock", "overlap", func(ctx context.Context, s service) error {
			value, _ := s.get(ctx, "x", noToken)
			return s.Client.Do(ctx, "x", func(ctx context.Context, l *redlock.Lock) error { return s.set(ctx, "x", l.Token(), value+s.n) })
		}},
		{"work without the lock if it is taken", "overlap", func(ctx context.Context, s service) error {
			if err := guarded(redlock.WithMaxWait(time.Hour))(ctx, s); !errors.Is(err, redlock.ErrHeld) {
				return err
			}
			return s.add(ctx, "x", noToken, noToken)
		}},
		{"a write after the end of the call", "overlap", locked(func(ctx context.Context, s service, token redlock.Token) error {
			value, err := s.get(ctx, "x", token)
			if err == nil {
				go s.set(context.WithoutCancel(ctx), "x", token, value+s.n)
			}
			return err
		})},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, _ := scenario(c.call, c.call)
			assertMatches(t, explore(t, s).Errors, `Replay: "`+c.fault)
		})
	}
}

func TestExploreReportsTheShortestTraceAndReplaysIt(t *testing.T) {
	s, _ := scenario(unguarded, unguarded)
	const story = `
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
	lines := regexp.MustCompile(`explore_test.go:\d+( < explore_test.go:\d+)*`)
	assertMatches(t, lines.ReplaceAllString(explore(t, s).Errors, "lines"), regexp.QuoteMeta(story), `The state is map\[x:101 y:100\]`, `"pause-A3-B3"`)

	s.Replay = "pause-A3-B3"
	assertMatches(t, lines.ReplaceAllString(explore(t, s).Errors, "lines"), regexp.QuoteMeta(story), `\(1 run`)

	s.Replay = "pause-A2-B1"
	r := explore(t, s)
	assertMatches(t, r.Log, "Remove Scenario.Replay")
	assertMatches(t, r.Errors, `"pause-A3-B3"`)
}

func TestExploreChecksWhatACallObserves(t *testing.T) {
	move := locked(func(ctx context.Context, s service, token redlock.Token) error {
		return s.Step(ctx, "MOVE", func(context.Context) error {
			return s.store.do("x", token, func() { s.store.values["x"]--; s.store.values["y"]++ })
		})
	})
	sum := func(guard bool) section {
		return func(ctx context.Context, s service) error {
			return s.Client.Do(ctx, "x", func(ctx context.Context, l *redlock.Lock) error {
				x, err1 := s.get(ctx, "x", l.Token())
				y, err2 := s.get(ctx, "y", noToken)
				if s.Observe(x + y); guard && err2 == nil {
					_, err2 = s.get(ctx, "x", l.Token())
				}
				return errors.Join(err1, err2)
			}, redlock.WithShared())
		}
	}
	s, _ := scenario(move, sum(true))
	assertPasses(t, explore(t, s))
	s, _ = scenario(move, sum(false))
	assertMatches(t, explore(t, s).Errors, `B observes \[201\]`)
}

func TestExploreLetsCheckAllowHalfDoneWork(t *testing.T) {
	both := locked(func(ctx context.Context, s service, token redlock.Token) error {
		if err := s.add(ctx, "x", token, token); err != nil {
			return err
		}
		return s.add(ctx, "y", token, token)
	})
	s, data := scenario(both, both)
	assertMatches(t, explore(t, s).Errors, "must not be half done")

	clear(data.marks) // each Explore has its own masters
	s.Check = func(a, b error) error {
		if y := data.values["y"]; a == nil && y%2 == 0 || b == nil && y < 102 {
			return fmt.Errorf("y is %d", y)
		}
		return nil
	}
	assertPasses(t, explore(t, s))

	clear(data.marks)
	s.Check = func(a, _ error) error { return a }
	assertMatches(t, explore(t, s).Errors, "Check fails: ")
}

func TestExploreRefusesATestThatCannotFail(t *testing.T) {
	for want, call := range map[string]section{
		"no call took a lock": func(ctx context.Context, s service) error { return s.add(ctx, "x", noToken, noToken) },
		"A took no step": locked(func(_ context.Context, s service, _ redlock.Token) error {
			return s.store.do("x", noToken, func() { s.store.values["x"]++ })
		}),
		"no call took a step after acquiring its lock": func(ctx context.Context, s service) error {
			return errors.Join(s.add(ctx, "x", noToken, noToken), locked(func(context.Context, service, redlock.Token) error { return nil })(ctx, s))
		},
		"the calls change nothing": locked(func(ctx context.Context, s service, token redlock.Token) error {
			return s.set(ctx, "x", token, 100)
		}),
		"no step changes the state": locked(func(ctx context.Context, s service, token redlock.Token) error {
			if _, err := s.get(ctx, "x", token); err != nil {
				return err
			}
			return s.store.do("x", noToken, func() { s.store.values["x"] += s.n })
		}),
		"the state is not repeatable": locked(func(ctx context.Context, s service, token redlock.Token) error {
			return s.set(ctx, "x", token, int(token%1e9))
		}),
		"A fails without a fault: no table": func(context.Context, service) error { return errors.New("no table") },
		"A panics: no table":                func(context.Context, service) error { panic("no table") },
		"a call never stops taking steps": func(ctx context.Context, s service) error {
			for {
				if _, err := s.get(ctx, "x", noToken); err != nil {
					return err
				}
			}
		},
	} {
		t.Run(want, func(t *testing.T) {
			s, _ := scenario(call, call)
			assertMatches(t, explore(t, s).Fatal, "nothing was tested: "+want)
		})
	}
	assertMatches(t, explore(t, redlocktest.Scenario{}).Fatal, "needs A, Reset and State")
}

func TestExploreWarnsOfLocksInOppositeOrders(t *testing.T) {
	call := func(ctx context.Context, s service) error {
		return s.Client.Do(ctx, fmt.Sprint(s.n), func(ctx context.Context, _ *redlock.Lock) error {
			return s.Client.Do(ctx, fmt.Sprint(3-s.n), func(ctx context.Context, _ *redlock.Lock) error { return guarded()(ctx, s) })
		})
	}
	s, _ := scenario(call, call)
	r := explore(t, s)
	assertMatches(t, r.Log, "warning: each call can wait for a lock that the other holds", "no schedule is broken")
}

func TestExploreCountsItsSchedules(t *testing.T) {
	s, _ := scenario(guarded(), guarded())
	s.B = nil
	// A has two requests, and B three steps. Each request meets 3 pauses, 3 unnoticed losses, 4 delays, and an overlap that locks B out.
	assertMatches(t, explore(t, s).Log, "22 run, 4 skipped")
}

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
	s, _ := scenario(call, call)
	reset := s.Reset
	s.Reset = func() error { row = make(chan struct{}, 1); return reset() }
	assertPasses(t, explore(t, s))
}

func TestExploreSkipsNothingForASlowResource(t *testing.T) {
	slow := func(readToken bool) section {
		return locked(func(ctx context.Context, s service, token redlock.Token) error {
			value, err := s.get(ctx, "x", map[bool]redlock.Token{true: token}[readToken])
			if err != nil {
				return err
			}
			time.Sleep(30 * time.Second)
			return s.set(ctx, "x", token, value+s.n)
		})
	}
	s, _ := scenario(slow(true), slow(true))
	assertMatches(t, explore(t, s).Log, "no schedule is broken: 44 run, 8 skipped")
	s, _ = scenario(slow(false), slow(false))
	assertMatches(t, explore(t, s).Errors, `broken schedules: 4 \(44 run`)
}

func TestExploreLetsACallPollForASlowOne(t *testing.T) {
	var busy atomic.Bool
	var polls atomic.Int64
	call := locked(func(ctx context.Context, s service, token redlock.Token) error {
		for s.BeforeStep(context.Background(), "TRY"); !busy.CompareAndSwap(false, true); s.BeforeStep(context.Background(), "TRY") {
			polls.Add(1)
			time.Sleep(time.Millisecond)
		}
		defer busy.Store(false)
		err := s.add(ctx, "x", token, token)
		if polls.Load() > 0 && polls.Load() < 4000 { // a hiccup of the machine, once
			time.Sleep(6 * time.Second)
		}
		return err
	})
	s, _ := scenario(call, call)
	s.B = nil
	assertPasses(t, explore(t, s))
	if polls.Load() < 4000 {
		t.Errorf("only %d polls", polls.Load())
	}
}

func TestExploreFailsCallsThatHang(t *testing.T) {
	hang := func(ctx context.Context, s service) error {
		s.Client.Acquire(ctx, "x")
		<-ctx.Done()
		return ctx.Err()
	}
	s, _ := scenario(hang, hang)
	assertMatches(t, explore(t, s).Fatal, `no call has made progress for 2m0s\s+A acquires "x"`)
}
