package sim

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
	"github.com/quorumlock/quorumlock/redlock"
)

// A failed request counts as evidence only if the script's faults explain it.

func TestPlayIgnoresTheExpectedOutcome(t *testing.T) {
	forEachExpectedRun(t, func(t *testing.T, r *Runner, scenario chaos.Scenario, lock chaos.Scheme, guard chaos.Guard) {
		want := scenario.Expect[lock.Name][guard]
		for _, expected := range []chaos.Outcome{chaos.Unknown, chaos.Holds, chaos.Breaks} {
			scenario.Expect = map[string]chaos.Expectation{lock.Name: {guard: expected}}

			_, verdict, err := r.play(scenario, lock, guard, nil)

			assert.Equal(t, want, verdict.Outcome, "expecting %q: %v", expected, err)
		}
	})
}

// Repeating the run would not help, because client 2's connection would be dead again.
func TestPlayLetsAProgramReconnectAfterAFailover(t *testing.T) {
	scenario, err := scenarios.ByName("failover")
	require.NoError(t, err)
	lock := schemeNamed(t, "single-failover")
	lock.Program = "lock"

	for _, reported := range []error{errReset, redlock.ErrHeld} {
		_, verdict, err := Play(scenario, failing(lock, failure{after: 1, attempts: 1, err: reported}), chaos.NoGuard, nil)

		assert.Equal(t, chaos.Breaks, verdict.Outcome, "the program reports %q: %v", reported, err)
	}
}

// The lock steals the key, but only once it has reconnected.
func TestStepsLetAProgramReconnectToAHeldLock(t *testing.T) {
	failures := []failure{
		{after: 1, attempts: 1, err: errReset},
		{after: 1, attempts: 3, err: errReset},
		{after: 1, attempts: 1, err: redlock.ErrHeld},
	}
	lock := schemeNamed(t, "single")
	lock.Program = "lock"
	holder, thief := lock.Open, schemeNamed(t, "no-lock").Open
	lock.Open = func(env chaos.Env) (chaos.Locker, error) {
		if env.Client == "1" {
			return holder(env)
		}
		return thief(env)
	}
	for _, step := range []func(*chaos.Client){(*chaos.Client).TryAcquire, (*chaos.Client).ExpectHeld} {
		scenario := chaos.Scenario{TTL: time.Second, Durable: true, Play: func(s *chaos.Script) {
			s.Client(1).Acquire()
			s.Restart("A")
			step(s.Client(2))
		}}
		for _, f := range failures {
			history, verdict, _ := Play(scenario, failing(lock, f), chaos.NoGuard, nil)

			assert.Equal(t, chaos.Breaks, verdict.Outcome, "%+v\n%v", f, history)
		}

		refusesAfterAnError := failing(failing(lock, failures[2]), failures[0])
		history, verdict, _ := Play(scenario, refusesAfterAnError, chaos.NoGuard, nil)

		assert.Equal(t, chaos.Breaks, verdict.Outcome, "an error, and then a refusal\n%v", history)
	}
}

func TestTryAcquireAcceptsAnErrorOnlyIfTheFaultsExplainIt(t *testing.T) {
	type script = *chaos.Script
	tests := []struct {
		name      string
		lock      string
		sentinel  *chaos.Sentinel
		faults    func(script)
		explained bool
	}{
		{name: "no fault", lock: "single", faults: func(script) {}},
		{name: "a dead minority", lock: "redlock", faults: func(s script) { s.Kill("A", "B") }},
		{name: "a dead majority", lock: "redlock", explained: true, faults: func(s script) { s.Kill("A", "B", "C") }},
		{name: "three different faults", lock: "redlock", explained: true, faults: func(s script) {
			s.Kill("A")
			s.Hang("B")
			s.Client(1).Partition("C")
		}},
		{name: "another client's partition", lock: "single", faults: func(s script) { s.Client(2).Partition("A") }},
		{name: "faults that are over", lock: "single", faults: func(s script) {
			s.Restart("A")
			s.Hang("A")
			s.Resume("A")
			s.Client(1).Partition("A")
			s.Client(1).Heal("A")
		}},
		{name: "a rejoin delay without a restart", lock: "redlock-rejoin", faults: func(s script) { s.Kill("A", "B") }},
		{name: "a rejoin delay", lock: "redlock-rejoin", explained: true, faults: func(s script) {
			s.Kill("A", "B")
			s.Restart("C")
		}},
		{name: "a lost reply", lock: "single", explained: true, faults: func(s script) { s.Client(1).LoseReply("A") }},
		{name: "latency", lock: "single", explained: true, faults: func(s script) { s.Client(1).SetDistance(time.Second, "A") }},
		{name: "an isolated master", lock: "single", sentinel: &chaos.Sentinel{}, explained: true, faults: func(s script) { s.Isolate() }},
		{name: "an isolation, which Heal does not end", lock: "single", sentinel: &chaos.Sentinel{}, explained: true, faults: func(s script) {
			s.Client(1).Partition("A")
			s.Isolate()
			s.Client(1).Heal("A")
		}},
		{name: "a partition that outlasts a failover", lock: "single", sentinel: &chaos.Sentinel{}, explained: true, faults: func(s script) {
			s.Client(1).Partition("A")
			s.Kill("A")
			s.AwaitFailover()
		}},
		{name: "a second isolation, without the client", lock: "single", sentinel: &chaos.Sentinel{}, explained: true, faults: func(s script) {
			s.Isolate(s.Client(1))
			s.Isolate()
		}},
		{name: "lagging replicas", lock: "single", sentinel: &chaos.Sentinel{Lag: time.Second, Wait: time.Millisecond}, explained: true, faults: func(script) {}},
		{name: "a failover on the other side", lock: "single", sentinel: &chaos.Sentinel{}, explained: true, faults: func(s script) {
			s.Isolate(s.Client(1))
			s.Kill("A")
			s.AwaitFailover()
		}},
		{name: "a finished failover", lock: "single", sentinel: &chaos.Sentinel{}, faults: func(s script) {
			s.Isolate()
			s.Kill("A")
			s.AwaitFailover()
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			scenario := chaos.Scenario{TTL: time.Second, Sentinel: tt.sentinel, Play: func(s script) {
				tt.faults(s)
				s.Client(1).TryAcquire() // unless a fault has named the client, it starts only now
			}}
			lock := failing(schemeNamed(t, tt.lock), failure{attempts: 1, err: errReset})

			_, _, err := Play(scenario, lock, chaos.NoGuard, nil)

			if tt.explained {
				assert.NoError(t, err)
			} else {
				assert.ErrorContains(t, err, errReset.Error())
			}
		})
	}
}

func TestStepsTakeNoErrorForAHeldLock(t *testing.T) {
	steps := map[string]func(*chaos.Script){
		"ExpectHeld":      func(s *chaos.Script) { s.Client(1).ExpectHeld() },
		"AcquireOrGiveUp": func(s *chaos.Script) { s.Client(1).AcquireOrGiveUp() },
		"Race":            func(s *chaos.Script) { s.Race(0, s.Client(1)) },
	}
	for name, step := range steps {
		lock := failing(schemeNamed(t, "single"), failure{attempts: 1e9, err: errReset})

		_, _, err := Play(chaos.Scenario{TTL: time.Second, Play: step}, lock, chaos.NoGuard, nil)

		assert.ErrorContains(t, err, errReset.Error(), name)
	}
}

func TestAcquireOrGiveUpBreaksAProgramThatOnlyFails(t *testing.T) {
	lock := failing(schemeNamed(t, "single"), failure{attempts: 1e9, err: errReset})
	lock.Program = "lock"
	scenario := chaos.Scenario{TTL: time.Second, Play: func(s *chaos.Script) { s.Client(1).AcquireOrGiveUp() }}

	_, verdict, err := Play(scenario, lock, chaos.NoGuard, nil)

	assert.Equal(t, chaos.Breaks, verdict.Outcome, "error: %v", err)
}

func TestAcquireOrGiveUpCannotJudgeALongRejoinDelayInARule(t *testing.T) {
	lock := failing(schemeNamed(t, "single"), failure{attempts: 1e9, err: redlock.ErrHeld})
	rule := chaos.Scenario{Rule: true, TTL: time.Second, Play: func(s *chaos.Script) { s.Client(1).AcquireOrGiveUp() }}

	_, _, err := Play(rule, lock, chaos.NoGuard, nil)

	assert.ErrorIs(t, err, errors.ErrUnsupported)
}

var errReset = errors.New("connection reset")

// A failure makes consecutive attempts fail, whichever client makes them.
type failure struct {
	after    int // the number of earlier attempts
	attempts int
	err      error
	executed bool // the masters execute the failing attempts
}

// failing returns a copy of lock that has the given failure in its first run.
func failing(lock chaos.Scheme, f failure) chaos.Scheme {
	open := lock.Open
	lock.Open = func(env chaos.Env) (chaos.Locker, error) {
		locker, err := open(env)
		return failingLocker{locker, &f}, err
	}
	return lock
}

type failingLocker struct {
	chaos.Locker
	left *failure // counts down
}

func (l failingLocker) Acquire(ctx context.Context, name string) (chaos.Hold, error) {
	if l.left.after > 0 || l.left.attempts == 0 {
		l.left.after--
		return l.Locker.Acquire(ctx, name)
	}
	l.left.attempts--
	if l.left.executed {
		l.Locker.Acquire(ctx, name)
	}
	return nil, l.left.err
}
