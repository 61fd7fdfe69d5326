package redlocktest_test

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/testing/verdict"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// A store is a guarded resource that holds numbers by key.
type store struct {
	mu     sync.Mutex
	values map[string]int
	marks  map[string]redlock.Token // the largest token for each key, which survives Reset
}

// noToken bypasses the store's guard.
const noToken = 0

// These name the argument of helpers that can leave a step unguarded.
const withGuard, withoutGuard = true, false

// tokenIf returns token if guard is set, and noToken otherwise.
func tokenIf(guard bool, token redlock.Token) redlock.Token {
	if guard {
		return token
	}
	return noToken
}

// do runs operation under the store's mutex, unless token is stale for key.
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

// increment adds 1 to key, without a guard. Explore does not see it as a step.
func (s *store) increment(key string) error {
	return s.do(key, noToken, func() { s.values[key]++ })
}

// A service is one process of the code under test. Each of its reads and writes is a step.
type service struct {
	*redlocktest.Process
	store  *store
	amount int // what it adds: 1 in call A, and 2 in call B
}

// A section is the body of one call in a scenario.
type section func(ctx context.Context, s service) error

// ownName returns a name that the other call does not use: "1" in call A, and "2" in call B.
func (s service) ownName() string { return fmt.Sprint(s.amount) }

// get reads key in one step.
func (s service) get(ctx context.Context, key string, token redlock.Token) (int, error) {
	var value int
	err := s.Step(ctx, "GET "+key, func(context.Context) error {
		return s.store.do(key, token, func() { value = s.store.values[key] })
	})
	if err != nil {
		return 0, err
	}
	return value, nil
}

// set writes key in one step.
func (s service) set(ctx context.Context, key string, token redlock.Token, value int) error {
	return s.Step(ctx, fmt.Sprint("SET ", key, " ", value), func(context.Context) error {
		return s.store.do(key, token, func() { s.store.values[key] = value })
	})
}

// add increases key by s.amount in two steps, each with its own token.
func (s service) add(ctx context.Context, key string, readToken, writeToken redlock.Token) error {
	value, err := s.get(ctx, key, readToken)
	if err != nil {
		return err
	}
	return s.set(ctx, key, writeToken, value+s.amount)
}

// guarded returns a correct section, which locks x and adds to it with the token on both steps.
func guarded(opts ...redlock.Option) section {
	return func(ctx context.Context, s service) error {
		return s.Client.Do(ctx, "x", func(ctx context.Context, l *redlock.Lock) error {
			return s.add(ctx, "x", l.Token(), l.Token())
		}, opts...)
	}
}

// locked returns a section that runs f under the lock "x".
func locked(f func(ctx context.Context, s service, token redlock.Token) error) section {
	return func(ctx context.Context, s service) error {
		return s.Client.Do(ctx, "x", func(ctx context.Context, l *redlock.Lock) error { return f(ctx, s, l.Token()) })
	}
}

// unguarded locks x, but adds to it without a token.
var unguarded = locked(func(ctx context.Context, s service, _ redlock.Token) error {
	return s.add(ctx, "x", noToken, noToken)
})

// newScenario returns a scenario that runs a against b, on a store in which x and y start at 100.
func newScenario(a, b section) redlocktest.Scenario {
	s, _ := newScenarioWithStore(a, b)
	return s
}

// againstItself returns a scenario without B, so that Explore runs A twice.
func againstItself(call section) redlocktest.Scenario {
	s := newScenario(call, nil)
	s.B = nil
	return s
}

// beforeEachRun makes the scenario call f before each Reset.
func beforeEachRun(s *redlocktest.Scenario, f func()) {
	reset := s.Reset
	s.Reset = func() error {
		f()
		return reset()
	}
}

// newScenarioWithStore is like newScenario, but also returns the store.
func newScenarioWithStore(a, b section) (redlocktest.Scenario, *store) {
	data := &store{marks: map[string]redlock.Token{}}
	return redlocktest.Scenario{
		A: func(ctx context.Context, p *redlocktest.Process) error {
			return a(ctx, service{Process: p, store: data, amount: 1})
		},
		B: func(ctx context.Context, p *redlocktest.Process) error {
			return b(ctx, service{Process: p, store: data, amount: 2})
		},
		Reset: func() error {
			return data.do("", noToken, func() { data.values = map[string]int{"x": 100, "y": 100} })
		},
		State: func() (state any, err error) {
			err = data.do("", noToken, func() { state = maps.Clone(data.values) })
			return state, err
		},
	}, data
}

// explore returns what Explore reports to its test. It runs in virtual time, so that a busy machine
// changes no trace and no count.
func explore(t *testing.T, s redlocktest.Scenario) (r verdict.Report) {
	synctest.Test(t, func(t *testing.T) { r = exploreInRealTime(t, s) })
	return r
}

// exploreInRealTime is like explore, for scenarios that use the network.
func exploreInRealTime(t *testing.T, s redlocktest.Scenario) verdict.Report {
	return verdict.Of(t, func(t testing.TB) { redlocktest.Explore(t, s) })
}

// assertPasses checks that Explore has passed without a warning.
func assertPasses(t *testing.T, r verdict.Report) {
	t.Helper()
	assert.Empty(t, r.Errors)
	assert.Empty(t, r.Fatal)
	assert.Regexp(t, "^redlocktest: no schedule is broken", r.Log)
}
