package redlock_test

import (
	"bytes"
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A lockingCall acquires the lock with the name "lock", calls f, and releases it.
type lockingCall func(ctx context.Context, c *redlock.Client, f func(*redlock.Lock), opts ...redlock.Option) error

func callOf(acquire func(*redlock.Client, context.Context, string, ...redlock.Option) (*redlock.Lock, error)) lockingCall {
	return func(ctx context.Context, c *redlock.Client, f func(*redlock.Lock), opts ...redlock.Option) error {
		l, err := acquire(c, ctx, "lock", opts...)
		if err != nil {
			return err
		}
		f(l)
		return l.Release(ctx)
	}
}

func callAround(run func(*redlock.Client, context.Context, string, func(context.Context, *redlock.Lock) error, ...redlock.Option) error) lockingCall {
	return func(ctx context.Context, c *redlock.Client, f func(*redlock.Lock), opts ...redlock.Option) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		return run(c, ctx, "lock", func(_ context.Context, l *redlock.Lock) error { f(l); cancel(); return nil }, opts...)
	}
}

var lockingCalls = map[string]lockingCall{
	"Acquire": callOf((*redlock.Client).Acquire), "TryAcquire": callOf((*redlock.Client).TryAcquire),
	"Do": callAround((*redlock.Client).Do), "Lead": callAround((*redlock.Client).Lead),
	"AcquireAll": callOf(func(c *redlock.Client, ctx context.Context, name string, opts ...redlock.Option) (*redlock.Lock, error) {
		set, err := c.AcquireAll(ctx, []string{name}, opts...)
		if err != nil {
			return nil, err
		}
		return set.Lock(name), nil
	}),
	"Names": callOf(func(c *redlock.Client, ctx context.Context, name string, opts ...redlock.Option) (*redlock.Lock, error) {
		return c.Names(opts...).Lock(ctx, name)
	}),
}

// An optionTrial is one call on five new masters.
type optionTrial struct {
	*memoryMasters
	client *redlock.Client
	ctx    context.Context
	call   lockingCall
	err    error
}

// holding reports whether the call got the lock, and check was true then.
func (x *optionTrial) holding(option redlock.Option, check func(*redlock.Lock) bool) (ok bool) {
	x.err = x.call(x.ctx, x.client, func(l *redlock.Lock) { ok = check == nil || check(l) }, option)
	return ok
}

// asks reports whether check is true for the first request of the call.
func (x *optionTrial) asks(option redlock.Option, check func(request) bool) bool {
	return x.holding(option, nil) && check(x.requests(transport.OpAcquire)[0])
}

// optionEffects reports for each option whether it had its effect.
var optionEffects = map[string]func(x *optionTrial) bool{
	"WithTTL": func(x *optionTrial) bool {
		return x.asks(redlock.WithTTL(time.Hour), func(r request) bool { return r.TTL == time.Hour })
	},
	"WithMasterTimeout": func(x *optionTrial) bool {
		return x.asks(redlock.WithMasterTimeout(time.Second), func(r request) bool { return r.Timeout == time.Second })
	},
	"WithFenceRetention": func(x *optionTrial) bool {
		return x.asks(redlock.WithFenceRetention(time.Hour), func(r request) bool { return r.Retention == time.Hour })
	},
	"WithRejoinDelay": func(x *optionTrial) bool {
		return x.asks(redlock.WithRejoinDelay(time.Hour), func(r request) bool { return r.Uptime })
	},
	"WithOwner": func(x *optionTrial) bool {
		return x.asks(redlock.WithOwner("web-3"), func(r request) bool { return redlock.OwnerOf(r.Value) == "web-3" })
	},
	"WithRandom": func(x *optionTrial) bool {
		return x.asks(redlock.WithRandom(bytes.NewReader(make([]byte, 99))), func(r request) bool { return strings.HasPrefix(r.Value, "0000000000") })
	},
	"WithSlots": func(x *optionTrial) bool {
		return x.asks(redlock.WithSlots(3), func(r request) bool { return r.Slots == 3 })
	},
	"WithShared": func(x *optionTrial) bool {
		return x.asks(redlock.WithShared(), func(r request) bool { return r.Shared })
	},
	"WithExclusive": func(x *optionTrial) bool {
		x.err = x.call(x.ctx, x.client, func(*redlock.Lock) {}, redlock.WithSlots(3), redlock.WithExclusive())
		return x.err == nil && x.requests(transport.OpAcquire)[0].Slots == 0
	},
	"WithDriftFactor": func(x *optionTrial) bool {
		return x.holding(redlock.WithDriftFactor(0.5), func(l *redlock.Lock) bool { return l.Remaining() < redlock.DefaultTTL/2 })
	},
	"WithMinHold": func(x *optionTrial) bool {
		return x.holding(redlock.WithMinHold(time.Hour), nil) && x.timeLeft(0, "lock") == time.Hour
	},
	"WithAutoExtend": func(x *optionTrial) bool {
		return x.holding(redlock.WithAutoExtend(time.Minute), func(l *redlock.Lock) bool {
			x.clock.Advance(50 * time.Second)
			extended := l.Err() == nil
			x.clock.Advance(10 * time.Second)
			return extended && l.Err() != nil
		})
	},
	"WithMaxWait": func(x *optionTrial) bool {
		x.put("lock", "rival", 0, 1, 2, 3, 4)
		return !x.holding(redlock.WithMaxWait(0), nil) && errors.Is(x.err, redlock.ErrHeld) && x.ctx.Err() == nil
	},
	"WithQuorum": func(x *optionTrial) bool {
		return x.holding(redlock.WithQuorum(5), func(l *redlock.Lock) bool {
			x.clock.Advance(time.Second)
			x.setFault(only(transport.OpExtend, on(errRequestLost, 4)))
			return errors.Is(l.Extend(x.ctx), redlock.ErrNoQuorum)
		})
	},
	"WithTrace": func(x *optionTrial) (traced bool) {
		return x.holding(redlock.WithTrace(&redlock.Trace{Granted: func(string, redlock.Token, time.Duration) { traced = true }}), nil) && traced
	},
	"WithReentrant": func(x *optionTrial) bool {
		outer, err := x.client.Acquire(x.ctx, "lock")
		x.ctx = outer.Context()
		return err == nil && x.holding(redlock.WithReentrant(), func(l *redlock.Lock) bool { return l.Token() == outer.Token() })
	},
	"WithBackgroundRelease": func(x *optionTrial) bool {
		return x.holding(redlock.WithBackgroundRelease(), func(*redlock.Lock) bool {
			x.delays = []time.Duration{time.Millisecond, time.Millisecond, time.Millisecond, 0, 0} // and the clock stands still
			return true
		}) && x.err == nil
	},
}

func TestEachOptionHasItsEffectOnEachCall(t *testing.T) {
	refused := map[string]bool{"Lead WithShared": true, "Names WithShared": true, "Names WithSlots": true}
	for option, hasEffect := range optionEffects {
		for name, call := range lockingCalls {
			t.Run(name+" "+option, inBubble(func(t *testing.T) {
				m, client := clientInMemory(t)
				x := &optionTrial{memoryMasters: m, client: client, ctx: bounded(t), call: call}
				if ok := hasEffect(x); refused[name+" "+option] {
					mustBe(t, x.err, redlock.ErrInvalid)
				} else if !ok {
					t.Errorf("it has no effect; the call returned %v", x.err)
				}
			}))
		}
	}
	// A call refuses WithClock. The others show only in long waits, which the same code makes for all calls.
	elsewhere := []string{"WithClock", "WithRetry", "WithOtherLibraries", "WithStuckAfter"}
	for _, name := range regexp.MustCompile(`(?m)^func (With\w+)`).FindAllStringSubmatch(readFile(t, "options.go"), -1) {
		if option := name[1]; optionEffects[option] == nil && !slices.Contains(elsewhere, option) {
			t.Errorf("the table lacks %s", option)
		}
	}
}
