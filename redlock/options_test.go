package redlock_test

import (
	"bytes"
	"context"
	"math"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testenv/testnet"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A lockingCall acquires the lock with the name "lock", calls f, and releases it.
type lockingCall func(ctx context.Context, c *redlock.Client, f func(*redlock.Lock), opts ...redlock.Option) error

// The two forms of Client's locking methods, such as Acquire and Do.
type (
	returningMethod = func(*redlock.Client, context.Context, string, ...redlock.Option) (*redlock.Lock, error)
	callbackMethod  = func(*redlock.Client, context.Context, string, lockedWork, ...redlock.Option) error
	lockedWork      = func(context.Context, *redlock.Lock) error
)

// adaptReturning adapts a method that returns a lock.
func adaptReturning(acquire returningMethod) lockingCall {
	return func(ctx context.Context, c *redlock.Client, f func(*redlock.Lock), opts ...redlock.Option) error {
		l, err := acquire(c, ctx, "lock", opts...)
		if err != nil {
			return err
		}
		f(l)
		return l.Release(ctx)
	}
}

// adaptCallback adapts a method that runs a function under a lock.
func adaptCallback(run callbackMethod) lockingCall {
	return func(ctx context.Context, c *redlock.Client, f func(*redlock.Lock), opts ...redlock.Option) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		return run(c, ctx, "lock", func(_ context.Context, l *redlock.Lock) error {
			f(l)
			cancel()
			return nil
		}, opts...)
	}
}

// acquireInSet returns a method that acquires a lock with AcquireAll, together with the other locks.
func acquireInSet(others ...string) returningMethod {
	return func(c *redlock.Client, ctx context.Context, name string, opts ...redlock.Option) (*redlock.Lock, error) {
		set, err := c.AcquireAll(ctx, append(slices.Clone(others), name), opts...)
		if err != nil {
			return nil, err
		}
		return set.Lock(name), nil
	}
}

// acquireByNames acquires a lock with Names.Lock.
func acquireByNames(c *redlock.Client, ctx context.Context, name string, opts ...redlock.Option) (*redlock.Lock, error) {
	return c.Names(opts...).Lock(ctx, name)
}

// lockingCalls has every way to acquire a lock.
var lockingCalls = map[string]lockingCall{
	"Acquire":                 adaptReturning((*redlock.Client).Acquire),
	"TryAcquire":              adaptReturning((*redlock.Client).TryAcquire),
	"Do":                      adaptCallback((*redlock.Client).Do),
	"Lead":                    adaptCallback((*redlock.Client).Lead),
	"AcquireAll":              adaptReturning(acquireInSet()),
	"AcquireAll, second lock": adaptReturning(acquireInSet("first")),
	"Names":                   adaptReturning(acquireByNames),
}

// An optionTrial is one call on five new masters.
type optionTrial struct {
	*memoryMasters
	client *redlock.Client
	ctx    context.Context
	call   lockingCall
}

// hold makes the call with an option, and runs f while the lock is held. It requires a grant, and returns the
// call's error, which may come from the release.
func (x *optionTrial) hold(t *testing.T, option redlock.Option, f func(*redlock.Lock)) error {
	t.Helper()
	granted := false
	err := x.call(x.ctx, x.client, func(l *redlock.Lock) {
		granted = true
		f(l)
	}, option)
	require.True(t, granted, "the lock was not granted: %v", err)
	return err
}

// checkRequests makes the call with an option, and passes each of its acquire requests to check.
func (x *optionTrial) checkRequests(t *testing.T, option redlock.Option, check func(request)) {
	t.Helper()
	x.hold(t, option, ignoreLock)
	for _, r := range x.requests(transport.OpAcquire) {
		check(r)
	}
}

func ignoreLock(*redlock.Lock) {}

// optionEffects has a check of each option's effect.
var optionEffects = map[string]func(t *testing.T, x *optionTrial){
	"WithTTL": func(t *testing.T, x *optionTrial) {
		x.checkRequests(t, redlock.WithTTL(time.Hour), func(r request) { assert.Equal(t, time.Hour, r.TTL) })
	},
	"WithMasterTimeout": func(t *testing.T, x *optionTrial) {
		x.checkRequests(t, redlock.WithMasterTimeout(time.Second), func(r request) {
			assert.Equal(t, time.Second, r.Timeout)
		})
	},
	"WithFenceRetention": func(t *testing.T, x *optionTrial) {
		x.checkRequests(t, redlock.WithFenceRetention(time.Hour), func(r request) {
			assert.Equal(t, time.Hour, r.Retention)
		})
	},
	"WithRejoinDelay": func(t *testing.T, x *optionTrial) {
		x.checkRequests(t, redlock.WithRejoinDelay(time.Hour), func(r request) { assert.True(t, r.Uptime) })
	},
	"WithOwner": func(t *testing.T, x *optionTrial) {
		x.checkRequests(t, redlock.WithOwner("web-3"), func(r request) {
			assert.Equal(t, "web-3", redlock.OwnerOf(r.Value))
		})
	},
	"WithRandom": func(t *testing.T, x *optionTrial) {
		zeros := bytes.NewReader(make([]byte, 99)) // enough for the values of two locks
		x.checkRequests(t, redlock.WithRandom(zeros), func(r request) { assert.Regexp(t, "^0{10}", r.Value) })
	},
	"WithSlots": func(t *testing.T, x *optionTrial) {
		x.checkRequests(t, redlock.WithSlots(3), func(r request) { assert.Equal(t, int16(3), r.Slots) })
	},
	"WithShared": func(t *testing.T, x *optionTrial) {
		x.checkRequests(t, redlock.WithShared(), func(r request) { assert.True(t, r.Shared) })
	},
	"WithExclusive": func(t *testing.T, x *optionTrial) {
		err := x.call(x.ctx, x.client, ignoreLock, redlock.WithSlots(3), redlock.WithShared(), redlock.WithExclusive())

		require.NoError(t, err)
		assert.Equal(t, transport.Kind{}, x.requests(transport.OpAcquire)[0].Kind)
	},
	"WithDriftFactor": func(t *testing.T, x *optionTrial) {
		x.hold(t, redlock.WithDriftFactor(0.5), func(l *redlock.Lock) {
			assert.Less(t, l.Remaining(), redlock.DefaultTTL/2)
		})
	},
	"WithMinHold": func(t *testing.T, x *optionTrial) {
		x.hold(t, redlock.WithMinHold(time.Hour), ignoreLock)

		assert.Equal(t, time.Hour, x.timeLeft(0, "lock"))
	},
	"WithAutoExtend": func(t *testing.T, x *optionTrial) {
		x.hold(t, redlock.WithAutoExtend(time.Minute), func(l *redlock.Lock) {
			x.clock.Advance(50 * time.Second)
			assert.NoError(t, l.Err(), "before the limit")

			x.clock.Advance(10 * time.Second)
			assert.Error(t, l.Err(), "at the limit")
		})
	},
	"WithMaxWait": func(t *testing.T, x *optionTrial) {
		x.putOnAll("lock", "rival")

		err := x.call(x.ctx, x.client, func(*redlock.Lock) {
			assert.Fail(t, "a held lock was granted")
		}, redlock.WithMaxWait(0))

		assert.ErrorIs(t, err, redlock.ErrHeld)
		assert.NoError(t, x.ctx.Err(), "the call must not wait for its context")
	},
	"WithQuorum": func(t *testing.T, x *optionTrial) {
		x.hold(t, redlock.WithQuorum(5), func(l *redlock.Lock) {
			x.clock.Advance(time.Second)
			x.setFault(onlyForOp(transport.OpExtend, failOn(errRequestLost, 4)))

			assert.ErrorIs(t, l.Extend(x.ctx), redlock.ErrNoQuorum)
		})
	},
	"WithTrace": func(t *testing.T, x *optionTrial) {
		traced := false
		trace := &redlock.Trace{Granted: func(string, redlock.Token, time.Duration) { traced = true }}

		x.hold(t, redlock.WithTrace(trace), ignoreLock)

		assert.True(t, traced, "the grant was not traced")
	},
	"WithReentrant": func(t *testing.T, x *optionTrial) {
		outer, err := x.client.Acquire(x.ctx, "lock")
		require.NoError(t, err)
		x.ctx = outer.Context()

		x.hold(t, redlock.WithReentrant(), func(l *redlock.Lock) { assert.Equal(t, outer.Token(), l.Token()) })
	},
	"WithBackgroundRelease": func(t *testing.T, x *optionTrial) {
		err := x.hold(t, redlock.WithBackgroundRelease(), func(*redlock.Lock) {
			// The clock is stopped, so three masters never reply to the release.
			x.delays = []time.Duration{time.Millisecond, time.Millisecond, time.Millisecond, 0, 0}
		})

		assert.NoError(t, err)
	},
}

func TestEachOptionHasItsEffectOnEachCall(t *testing.T) {
	refused := map[string]redlock.Option{
		"Lead WithShared":  redlock.WithShared(),
		"Names WithShared": redlock.WithShared(),
		"Names WithSlots":  redlock.WithSlots(3),
	}
	for option, checkEffect := range optionEffects {
		for name, call := range lockingCalls {
			t.Run(name+" "+option, inBubble(func(t *testing.T) {
				m, client := clientInMemory(t)

				if opt, ok := refused[name+" "+option]; ok {
					assert.ErrorIs(t, call(bounded(t), client, ignoreLock, opt), redlock.ErrInvalid)
					return
				}
				checkEffect(t, &optionTrial{memoryMasters: m, client: client, ctx: bounded(t), call: call})
			}))
		}
	}
}

func TestOptionEffectsCoversEveryOption(t *testing.T) {
	// A call refuses WithClock. The others affect only long waits, and all calls share the code for those.
	elsewhere := []string{"WithClock", "WithRetry", "WithOtherLibraries", "WithStuckAfter"}

	declarations := regexp.MustCompile(`(?m)^func (With\w+)`).FindAllStringSubmatch(readFile(t, "options.go"), -1)

	for _, match := range declarations {
		if option := match[1]; !slices.Contains(elsewhere, option) {
			assert.Contains(t, optionEffects, option)
		}
	}
}

// requireInvalid checks that an error is ErrInvalid, and contains the message.
func requireInvalid(t *testing.T, err error, message string) {
	t.Helper()
	requireOnlyError(t, err, redlock.ErrInvalid)
	assert.ErrorContains(t, err, message)
}

// assertNothingSent checks that no master has received a request.
func assertNothingSent(t *testing.T, m *memoryMasters) {
	t.Helper()
	assert.Empty(t, m.requests())
}

// failIfCalled returns a function for Do or Lead that fails the test if it is called.
func failIfCalled(t *testing.T) func(context.Context, *redlock.Lock) error {
	return func(context.Context, *redlock.Lock) error {
		assert.Fail(t, "the function must not run")
		return nil
	}
}

// acquisitionErrors returns the errors of all methods that acquire one lock.
func acquisitionErrors(
	t *testing.T, client *redlock.Client, ctx context.Context, name string, opts ...redlock.Option,
) []error {
	_, acquired := client.Acquire(ctx, name, opts...)
	_, tried := client.TryAcquire(ctx, name, opts...)
	return []error{acquired, tried, client.Do(ctx, name, failIfCalled(t), opts...)}
}

// The keys of the table are the texts that the errors must contain.
func TestAcquireRefusesInvalidOptions(t *testing.T) {
	m := newMemoryMasters(5)
	client := m.client(t)
	options := map[string]redlock.Option{
		"Option":                   {},
		"TTL 0s":                   redlock.WithTTL(0),
		"TTL -1s":                  redlock.WithTTL(-time.Second),
		"TTL 500µs is below":       redlock.WithTTL(500 * time.Microsecond),
		"TTL 9ms":                  redlock.WithTTL(9 * time.Millisecond),
		"TTL 17520h":               redlock.WithTTL(2 * redlock.MaxTTL),
		"TTL 2562047h":             redlock.WithTTL(math.MaxInt64),
		"master timeout 0s":        redlock.WithMasterTimeout(0),
		"master timeout -1s":       redlock.WithMasterTimeout(-time.Second),
		"master timeout 10s":       redlock.WithMasterTimeout(redlock.DefaultTTL),
		"master timeout 11s":       redlock.WithMasterTimeout(11 * time.Second),
		"drift factor NaN":         redlock.WithDriftFactor(math.NaN()),
		"drift factor -0.1":        redlock.WithDriftFactor(-0.1),
		"drift factor 1":           redlock.WithDriftFactor(1),
		"drift factor +Inf":        redlock.WithDriftFactor(math.Inf(1)),
		"drift of":                 redlock.WithDriftFactor(0.9999),
		"retry between 0s":         redlock.WithRetry(0, time.Second),
		"retry between -1ns":       redlock.WithRetry(-1, time.Second),
		"retry between 2s and 1s":  redlock.WithRetry(2*time.Second, time.Second),
		"auto-extend limit 9s":     redlock.WithAutoExtend(9 * time.Second),
		"auto-extend limit 0s":     redlock.WithAutoExtend(0),
		"minimum hold 60ns":        redlock.WithMinHold(60),
		"maximum wait 30µs":        redlock.WithMaxWait(30_000),
		"master timeout 50ns":      redlock.WithMasterTimeout(50),
		"retry 250ns":              redlock.WithRetry(10, 250),
		"TTL 30ns":                 redlock.WithTTL(30),
		"quorum of 0":              redlock.WithQuorum(0),
		"quorum of -1":             redlock.WithQuorum(-1),
		"quorum of 2 out of":       redlock.WithQuorum(2),
		"quorum of 6 out of":       redlock.WithQuorum(6),
		"fence retention 19s":      redlock.WithFenceRetention(19 * time.Second),
		"fence retention 500µs":    redlock.WithFenceRetention(500 * time.Microsecond),
		"fence retention -1h":      redlock.WithFenceRetention(-time.Hour),
		"fence retention -1ns":     redlock.WithFenceRetention(-1),
		"minimum hold -1s":         redlock.WithMinHold(-time.Second),
		"minimum hold 2562047h":    redlock.WithMinHold(redlock.NoLimit),
		"maximum wait -1s":         redlock.WithMaxWait(-time.Second),
		"trace is nil":             redlock.WithTrace(nil),
		"owner \"\"":               redlock.WithOwner(""),
		"1 to 128 bytes":           redlock.WithOwner(strings.Repeat("x", 129)),
		"printable text":           redlock.WithOwner("web\n3"),
		"257":                      redlock.WithSlots(257),
		"stuck-lock threshold -1s": redlock.WithStuckAfter(0, -time.Second),
	}
	for message, opt := range options {
		t.Run(message, func(t *testing.T) {
			_, err := redlock.NewOver(m.all(), opt)
			requireInvalid(t, err, message)
			_, err = redlock.New(clientsOf(t, testnet.UnusedAddr(t)), opt)
			requireInvalid(t, err, message)
			_, err = redlock.Connect(t.Context(), []string{"redis://" + testnet.UnusedAddr(t)}, opt)
			requireInvalid(t, err, message)
			for _, err := range acquisitionErrors(t, client, t.Context(), "lock", opt) {
				requireInvalid(t, err, message)
			}
		})
	}

	assertNothingSent(t, m)
}

func TestNewAndAcquireRefuseAnInvalidClockRandomSourceOrRejoinDelay(t *testing.T) {
	m, client := clientInMemory(t)
	const onlyForNew, nilRandom = "can only be passed to New", "randomness is nil"
	tests := map[string]struct {
		opt     redlock.Option
		newErr  string // "" if New accepts the option
		callErr string
	}{
		"valid clock":      {opt: redlock.WithClock(m.clock), callErr: onlyForNew},
		"nil clock":        {opt: redlock.WithClock(nil), newErr: "clock is nil", callErr: onlyForNew},
		"typed nil clock":  {opt: redlock.WithClock((*clock.Virtual)(nil)), newErr: "clock is nil", callErr: onlyForNew},
		"nil reader":       {opt: redlock.WithRandom(nil), newErr: nilRandom, callErr: nilRandom},
		"typed nil reader": {opt: redlock.WithRandom((*strings.Reader)(nil)), newErr: nilRandom, callErr: nilRandom},
		"negative delay": {
			opt:     redlock.WithRejoinDelay(-time.Second),
			newErr:  "rejoin delay -1s",
			callErr: "rejoin delay -1s",
		},
		"delay below the TTL": {
			opt:     redlock.WithRejoinDelay(9 * time.Second),
			newErr:  "rejoin delay 9s",
			callErr: "rejoin delay 9s",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := redlock.NewOver(m.all(), test.opt)
			if test.newErr == "" {
				require.NoError(t, err)
			} else {
				requireInvalid(t, err, test.newErr)
			}

			for _, err := range acquisitionErrors(t, client, t.Context(), "lock", test.opt) {
				requireInvalid(t, err, test.callErr)
			}
		})
	}

	assertNothingSent(t, m)
}

func TestAcquireRefusesInvalidNames(t *testing.T) {
	m := newMemoryMasters(5)
	client := m.client(t)

	tests := map[string]string{
		"":                       "empty",
		strings.Repeat("x", 513): "513 bytes",
		strings.Repeat("ä", 257): "514 bytes",
		"lock:fence":             `"lock:fence"`,
		"{lock}:fence":           `"{lock}:fence"`,
		":fence":                 `":fence"`,
	}
	for name, message := range tests {
		for _, err := range acquisitionErrors(t, client, t.Context(), name, redlock.WithReentrant()) {
			requireInvalid(t, err, message)
		}
	}

	assertNothingSent(t, m)
}

func TestNewRefusesMissingMasters(t *testing.T) {
	good := clientsOf(t, testnet.UnusedAddr(t))[0]
	tests := []struct {
		masters []redis.UniversalClient
		message string
	}{
		{masters: nil, message: "no masters"},
		{masters: []redis.UniversalClient{}, message: "no masters"},
		{masters: []redis.UniversalClient{good, nil, good}, message: "master 2 of 3 is nil"},
		{masters: []redis.UniversalClient{(*redis.Client)(nil)}, message: "master 1 of 1 is nil"},
		{masters: []redis.UniversalClient{good, (*redis.ClusterClient)(nil)}, message: "master 2 of 2 is nil"},
		{masters: []redis.UniversalClient{good, good, (*redis.Ring)(nil)}, message: "master 3 of 3 is nil"},
	}
	for _, test := range tests {
		_, err := redlock.New(test.masters)
		requireInvalid(t, err, test.message)
	}

	_, err := redlock.NewOver(nil)
	requireInvalid(t, err, "no masters")
	_, err = redlock.NewOver([]transport.Master{nil})
	requireInvalid(t, err, "master 1 of 1 is nil")
	_, err = redlock.Connect(t.Context(), nil)
	requireInvalid(t, err, "no masters")
}

func TestNilArgumentsAreRefused(t *testing.T) {
	m := newMemoryMasters(5)
	client := m.client(t)
	l := mustAcquire(t, client, "lock")
	sent := len(m.requests())
	var nilContext context.Context

	_, connected := redlock.Connect(nilContext, []string{"redis://" + testnet.UnusedAddr(t)})
	_, checked := newClient(t, clientsOf(t, testnet.UnusedAddr(t))).Check(nilContext)
	errs := acquisitionErrors(t, client, nilContext, "another lock")
	errs = append(errs, l.Extend(nilContext), l.Release(nilContext), connected, checked)

	for _, err := range errs {
		requireInvalid(t, err, "context is nil")
	}
	requireInvalid(t, client.Do(t.Context(), "another lock", nil), "function")

	require.NoError(t, l.Err())
	assert.Empty(t, m.requests()[sent:])
}

func TestCheckRefusesMastersThatAreNotRedis(t *testing.T) {
	m, client := clientInMemory(t)
	l := mustAcquire(t, client, "lock")
	sent := len(m.requests())

	_, err := client.Check(t.Context())

	requireInvalid(t, err, "not Redis")
	require.NoError(t, l.Err())
	assert.Empty(t, m.requests()[sent:])
}

func TestAcquireIsRefusedAfterClose(t *testing.T) {
	m := newMemoryMasters(5)
	client := m.client(t)
	require.NoError(t, client.Close())

	for _, err := range acquisitionErrors(t, client, t.Context(), "lock") {
		require.ErrorIs(t, err, redlock.ErrClosed)
		require.ErrorIs(t, err, redlock.ErrInvalid)
	}

	require.NoError(t, client.Close())
	assertNothingSent(t, m)
}
