package schemes

import (
	"context"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/inject"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/quorum"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// redlockFive is this project's client on five masters.
var redlockFive = redlockScheme("redlock", "this project's client on five masters, with fencing tokens", 5)

// redlockOne differs from "redlock" only in the number of masters, and from "single" only in the
// client.
var redlockOne = redlockScheme("redlock-one",
	"this project's client on one master, with the same checks and tokens as on five", 1)

// Any two quorums share at least two masters in redlockSix, and three in redlockFourOfFive. All but
// one of the shared masters may be faulty.
var (
	redlockSix = withQuorumOfFour("redlock-six",
		"redlock on six masters: two may be down, and one may lose data or have a wrong clock", 6)
	redlockFourOfFive = withQuorumOfFour("redlock-four-of-five",
		"redlock, but with a quorum of four: one master may be down, and two may lose data or have a wrong clock", 5)
)

func withQuorumOfFour(name, about string, masters int) chaos.Scheme {
	const need = 4
	s := redlockScheme(name, about, masters, func(time.Duration) redlock.Option {
		return redlock.WithQuorum(need)
	})
	s.FixedQuorum = need
	return s
}

// redlockWatchdog extends the lease every TTL/3 and signals a loss through the lock's context
// ("Distributed locks with Redis", "Making the algorithm more reliable: Extending the lock").
// Pausing the client also pauses its watchdog.
var redlockWatchdog = func() chaos.Scheme {
	s := redlockScheme("redlock-watchdog",
		"redlock, extended every TTL/3; the holder is notified if an extension fails", 5,
		func(time.Duration) redlock.Option { return redlock.WithAutoExtend(time.Hour) })
	s.Renews = true
	return s
}()

// redlockRejoin ignores the votes of every master that has started within the last lease, whereas
// "redlock" needs evidence of a restart without an append-only file ("Distributed locks with Redis",
// "Performance, crash recovery and fsync": delayed restarts).
var redlockRejoin = func() chaos.Scheme {
	s := redlockScheme("redlock-rejoin",
		"redlock with WithRejoinDelay: any master that has just started waits a lease before it votes", 5,
		redlock.WithRejoinDelay)
	// Masters report their uptime in whole seconds and may overstate it by up to a second.
	s.MinUptime = func(ttl time.Duration) time.Duration {
		return (ttl + time.Second - 1).Truncate(time.Second) + time.Second
	}
	return s
}()

// redlockDrift tolerates a client clock that is 10% slow while a master's clock is 10% fast.
var redlockDrift = redlockScheme("redlock-drift",
	"redlock, but it reserves 20 % of each lease for clock drift instead of 1 %", 5,
	func(time.Duration) redlock.Option { return redlock.WithDriftFactor(0.2) })

// redlockScheme returns a scheme that uses this project's client. The options may depend on the
// TTL.
func redlockScheme(name, about string, masters int, options ...func(ttl time.Duration) redlock.Option) chaos.Scheme {
	open := func(env chaos.Env) (chaos.Locker, error) {
		var opts []redlock.Option
		for _, option := range options {
			opts = append(opts, option(env.TTL))
		}
		return openRedlock(env, chaos.Share{}, opts...)
	}
	return chaos.Scheme{
		Name:        name,
		About:       about,
		Masters:     masters,
		Validity:    defaultValidity,
		Waits:       true,
		HasHolders:  true,
		DelaysVotes: true,
		Open:        open,
	}
}

// openRedlock returns a locker backed by a [redlock.Client] that uses env's masters, clock and
// random source.
func openRedlock(env chaos.Env, share chaos.Share, options ...redlock.Option) (chaos.Locker, error) {
	opts := []redlock.Option{
		redlock.WithClock(env.Clock),
		inject.WithRandom(env.Random),
		redlock.WithTTL(env.TTL),
		redlock.WithOwner("client " + env.Client),
		redlock.WithMasterTimeout(MasterTimeout(env.TTL, env.Doublings)),
	}
	opts = append(opts, options...)
	trace := new(redlock.Trace)
	if env.At != nil {
		trace = breakpointTrace(env)
	}
	trace.Refused = func(string, error) {} // otherwise Lead would log the faults of each run
	opts = append(opts, redlock.WithTrace(trace))
	c, err := inject.NewOver(env.Masters, opts...)
	if err != nil {
		return nil, err
	}
	return redlockClient{c, share}, nil
}

// MasterTimeout returns how long this project's client waits for a master. TryAcquire may take
// twice this long. The redlock-slots scheme is an exception: it always waits for half the TTL. For
// doublings, see [chaos.Env].
func MasterTimeout(ttl time.Duration, doublings int) time.Duration {
	return min(ttl/2, 200*time.Millisecond<<doublings)
}

// defaultValidity returns ttl minus the client's default drift allowance ("Distributed locks with
// Redis", "Is the Algorithm Asynchronous?").
func defaultValidity(ttl time.Duration) time.Duration { return ttl - ttl/100 - 2*time.Millisecond }

type redlockClient struct {
	client *redlock.Client
	share  chaos.Share // Slot is not set
}

func (c redlockClient) Acquire(ctx context.Context, name string) (chaos.Hold, error) {
	return c.result(c.client.TryAcquire(ctx, name))
}

// Wait implements [chaos.Waiter].
func (c redlockClient) Wait(ctx context.Context, name string, maxWait time.Duration) (chaos.Hold, error) {
	return c.result(c.client.Acquire(ctx, name, redlock.WithMaxWait(maxWait)))
}

// Share implements [chaos.Worker].
func (c redlockClient) Share() chaos.Share { return c.share }

// Do implements [chaos.Worker].
func (c redlockClient) Do(ctx context.Context, name string, f func(context.Context, chaos.Hold)) error {
	ran := false
	err := c.client.Do(ctx, name, func(ctx context.Context, l *redlock.Lock) error {
		ran = true
		f(ctx, c.hold(l))
		return nil
	}, redlock.WithAutoExtend(redlock.NoLimit))
	if ran {
		return nil // any loss was already signaled through f's context
	}
	return err
}

// Lead implements [chaos.Worker].
func (c redlockClient) Lead(ctx context.Context, name string, f func(context.Context, chaos.Hold)) error {
	return c.client.Lead(ctx, name, func(ctx context.Context, l *redlock.Lock) error {
		f(ctx, c.hold(l))
		return nil
	})
}

func (c redlockClient) result(l *redlock.Lock, err error) (chaos.Hold, error) {
	if err != nil {
		return nil, err
	}
	return c.hold(l), nil
}

func (c redlockClient) hold(l *redlock.Lock) chaos.Hold {
	c.share.Slot = int16(l.Slot())
	return redlockHold{l, c.share}
}

type redlockHold struct {
	*redlock.Lock
	share chaos.Share
}

func (h redlockHold) Share() chaos.Share { return h.share }

// Holder returns "" for a reader.
func (h redlockHold) Holder() string { return fence.HolderFrom(h.Context(), h.Token()) }

// breakpointTrace returns a trace that lets a scenario pause the client at its breakpoints.
func breakpointTrace(env chaos.Env) *redlock.Trace {
	granted := 0
	return &redlock.Trace{
		RoundStarted: func(op redlock.Op, _ string) {
			switch op {
			case transport.OpAcquire:
				granted = 0
			case transport.OpConfirm:
				env.Pass(chaos.BeforeConfirm)
			case transport.OpRelease:
				env.Pass(chaos.BeforeDelete)
			}
		},
		MasterAnswered: func(op redlock.Op, _ string, _ int, _ time.Duration, err error) {
			if op != transport.OpAcquire || err != nil {
				return
			}
			granted++
			if granted == quorum.Majority(len(env.Masters)) {
				env.Pass(chaos.FirstAnswer)
			}
		},
	}
}
