package redlock_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testenv/testnet"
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
	"AcquireAll, second lock": callOf(func(c *redlock.Client, ctx context.Context, name string, opts ...redlock.Option) (*redlock.Lock, error) {
		set, err := c.AcquireAll(ctx, []string{"first", name}, opts...)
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

// asks reports whether check is true for every acquire request of the call.
func (x *optionTrial) asks(option redlock.Option, check func(request) bool) bool {
	fails := func(r request) bool { return !check(r) }
	return x.holding(option, nil) && !slices.ContainsFunc(x.requests(transport.OpAcquire), fails)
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
		x.err = x.call(x.ctx, x.client, func(*redlock.Lock) {}, redlock.WithSlots(3), redlock.WithShared(), redlock.WithExclusive())
		return x.err == nil && x.requests(transport.OpAcquire)[0].Kind == transport.Kind{}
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
			x.setFault(onlyForOp(transport.OpExtend, failOn(errRequestLost, 4)))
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

// mustRefuse checks that an error is ErrInvalid, with a text that says what is wrong.
func mustRefuse(t *testing.T, err error, says string) {
	t.Helper()
	requireOnlyError(t, err, redlock.ErrInvalid)
	if !strings.Contains(err.Error(), says) {
		t.Errorf("%q does not say %q", err, says)
	}
}

func mustHaveSentNothing(t *testing.T, m *memoryMasters) {
	t.Helper()
	if sent := m.requests(); len(sent) > 0 {
		t.Errorf("sent: %+v", sent)
	}
}

func mustNotRun(t *testing.T) func(context.Context, *redlock.Lock) error {
	return func(context.Context, *redlock.Lock) error {
		t.Error("the function ran")
		return nil
	}
}

// eachCall returns the errors of all methods that acquire one lock.
func eachCall(t *testing.T, client *redlock.Client, ctx context.Context, name string, opts ...redlock.Option) []error {
	_, acquired := client.Acquire(ctx, name, opts...)
	_, tried := client.TryAcquire(ctx, name, opts...)
	return []error{acquired, tried, client.Do(ctx, name, mustNotRun(t), opts...)}
}

func TestAcquireRefusesInvalidOptions(t *testing.T) {
	m := newMemoryMasters(5)
	client := m.client(t)
	for says, opt := range map[string]redlock.Option{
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
	} {
		t.Run(says, func(t *testing.T) {
			_, err := redlock.NewOver(m.all(), opt)
			mustRefuse(t, err, says)
			_, err = redlock.New(clientsOf(t, testnet.UnusedAddr(t)), opt)
			mustRefuse(t, err, says)
			_, err = redlock.Connect(t.Context(), []string{"redis://" + testnet.UnusedAddr(t)}, opt)
			mustRefuse(t, err, says)
			for _, err := range eachCall(t, client, t.Context(), "lock", opt) {
				mustRefuse(t, err, says)
			}
		})
	}
	for _, test := range []struct {
		says string // "" if New accepts it
		opt  redlock.Option
	}{
		{"clock is nil", redlock.WithClock(nil)},
		{"clock is nil", redlock.WithClock((*clock.Virtual)(nil))},
		{"randomness is nil", redlock.WithRandom(nil)},
		{"randomness is nil", redlock.WithRandom((*strings.Reader)(nil))},
		{"rejoin delay -1s", redlock.WithRejoinDelay(-time.Second)},
		{"rejoin delay 9s", redlock.WithRejoinDelay(9 * time.Second)},
		{"", redlock.WithClock(m.clock)},
	} {
		if _, err := redlock.NewOver(m.all(), test.opt); test.says == "" {
			must(t, err)
		} else {
			mustRefuse(t, err, test.says)
		}
		for _, err := range eachCall(t, client, t.Context(), "lock", test.opt) {
			if test.says == "" || test.says == "clock is nil" {
				test.says = "can only be passed to New"
			}
			mustRefuse(t, err, test.says)
		}
	}
	mustHaveSentNothing(t, m)
}

func TestAcquireRefusesInvalidNames(t *testing.T) {
	m := newMemoryMasters(5)
	client := m.client(t)
	for name, says := range map[string]string{
		"": "empty", strings.Repeat("x", 513): "513 bytes", strings.Repeat("ä", 257): "514 bytes",
		"lock:fence": `"lock:fence"`, "{lock}:fence": `"{lock}:fence"`, ":fence": `":fence"`,
	} {
		for _, err := range eachCall(t, client, t.Context(), name, redlock.WithReentrant()) {
			mustRefuse(t, err, says)
		}
	}
	mustHaveSentNothing(t, m)
}

func TestNewRefusesMissingMasters(t *testing.T) {
	good := clientsOf(t, testnet.UnusedAddr(t))[0]
	for _, test := range []struct {
		masters []redis.UniversalClient
		says    string
	}{
		{nil, "no masters"},
		{[]redis.UniversalClient{}, "no masters"},
		{[]redis.UniversalClient{good, nil, good}, "master 2 of 3 is nil"},
		{[]redis.UniversalClient{(*redis.Client)(nil)}, "master 1 of 1 is nil"},
		{[]redis.UniversalClient{good, (*redis.ClusterClient)(nil)}, "master 2 of 2 is nil"},
		{[]redis.UniversalClient{good, good, (*redis.Ring)(nil)}, "master 3 of 3 is nil"},
	} {
		_, err := redlock.New(test.masters)
		mustRefuse(t, err, test.says)
	}
	_, err := redlock.NewOver(nil)
	mustRefuse(t, err, "no masters")
	_, err = redlock.NewOver([]transport.Master{nil})
	mustRefuse(t, err, "master 1 of 1 is nil")
	_, err = redlock.Connect(t.Context(), nil)
	mustRefuse(t, err, "no masters")
}

func TestNilArgumentsAreRefused(t *testing.T) {
	m := newMemoryMasters(5)
	client := m.client(t)
	l := mustAcquire(t, client, "lock")
	sent := len(m.requests())
	var none context.Context
	_, connected := redlock.Connect(none, []string{"redis://" + testnet.UnusedAddr(t)})
	_, checked := newClient(t, clientsOf(t, testnet.UnusedAddr(t))).Check(none)
	for _, err := range append(eachCall(t, client, none, "another lock"), l.Extend(none), l.Release(none), connected, checked) {
		mustRefuse(t, err, "context is nil")
	}
	mustRefuse(t, client.Do(t.Context(), "another lock", nil), "function")
	_, err := client.Check(t.Context())
	mustRefuse(t, err, "not Redis")
	must(t, l.Err())
	if more := m.requests()[sent:]; len(more) > 0 {
		t.Errorf("sent: %+v", more)
	}
}

func TestAcquireIsRefusedAfterClose(t *testing.T) {
	m := newMemoryMasters(5)
	client := m.client(t)
	must(t, client.Close())
	for _, err := range eachCall(t, client, t.Context(), "lock") {
		mustBe(t, err, redlock.ErrClosed, redlock.ErrInvalid)
	}
	must(t, client.Close())
	mustHaveSentNothing(t, m)
}

func TestMasterTimeoutFollowsTheTTLWithinItsBounds(t *testing.T) {
	for ttl, want := range map[time.Duration]time.Duration{
		10 * time.Millisecond:  5 * time.Millisecond,
		100 * time.Millisecond: 5 * time.Millisecond,
		time.Second:            50 * time.Millisecond,
		10 * time.Second:       500 * time.Millisecond,
		10 * time.Hour:         500 * time.Millisecond,
		redlock.MaxTTL:         500 * time.Millisecond,
	} {
		m := newMemoryMasters(5)
		mustRelease(t, mustAcquire(t, m.client(t), "lock", redlock.WithTTL(ttl), redlock.WithFenceRetention(0)))
		for _, r := range m.requests() {
			if r.Timeout != want {
				t.Errorf("TTL %v: %v with a timeout of %v, want %v", ttl, r.Op, r.Timeout, want)
			}
		}
	}
}

func TestAcquireAcceptsTheLargestValues(t *testing.T) {
	m := newMemoryMasters(5)
	l := mustAcquire(t, m.client(t, redlock.WithQuorum(5)), strings.Repeat("x", redlock.MaxNameLen), redlock.WithTTL(redlock.MaxTTL),
		redlock.WithDriftFactor(0), redlock.WithRetry(1, math.MaxInt64), redlock.WithAutoExtend(redlock.NoLimit),
		redlock.WithFenceRetention(math.MaxInt64), redlock.WithOwner(strings.Repeat("x", 128)))
	if want := redlock.MaxTTL - 2*time.Millisecond; l.Remaining() != want {
		t.Errorf("%v are left, want %v", l.Remaining(), want)
	}
	mustRelease(t, l)
}

func TestAcquireTruncatesTheTTLToWholeMilliseconds(t *testing.T) {
	m := newMemoryMasters(5)
	l := mustAcquire(t, m.client(t), "lock", redlock.WithTTL(time.Second+999*time.Microsecond), redlock.WithDriftFactor(0))
	if sent, left := m.requests(transport.OpAcquire)[0].TTL, l.Remaining(); sent != time.Second || left != time.Second-2*time.Millisecond {
		t.Errorf("sent a TTL of %v, %v are left", sent, left)
	}
}

func TestAcquireFailsWithoutRandomNumbers(t *testing.T) {
	m := newMemoryMasters(5)
	_, err := m.client(t, redlock.WithRandom(strings.NewReader("too short"))).TryAcquire(t.Context(), "lock")
	mustBe(t, err, io.ErrUnexpectedEOF)
	mustHaveSentNothing(t, m)
}

var unusualNames = []string{
	" ", "a lock with spaces ", "line\nbreak\r\n", "\x00", "zero\x00inside", "schloß", "锁", "🔒", "\xff\xfe",
	"half \xe2\x82", "%s %d", "*", "?[a-z]", "'\"`$(rm)", "-1", "0", "nil", "EVAL", "a:fence:b", ":fenc", "lock:FENCE",
	"lock:wait", ":wait", "{}:wait",
	"{", "}", "{}", "}{", "{{", "}}", "{}{", "{a}", "{a", "a}", "a{b}c", "a{}b", "a{}{b}", "{{a}}", "{a}{b}", "a{b}c}d",
	strings.Repeat("x", redlock.MaxNameLen), strings.Repeat("{", redlock.MaxNameLen),
	strings.Repeat("\x00", redlock.MaxNameLen),
}

func TestAcquireAcceptsUnusualNames(t *testing.T) {
	c := startMasters(t, 5)
	client := c.client()
	for _, name := range unusualNames {
		l := mustAcquire(t, client, name)
		mustEqual(t, "name", l.Name(), name)
		must(t, l.Extend(bounded(t)))
		c.awaitHeld(name)
		mustFailToAcquire(t, client, name, redlock.ErrHeld)
		mustRelease(t, l)
		c.each(func(ctx context.Context, master *redis.Client) error {
			eventually(t, "only the counter is left", func() bool {
				return slices.Equal(master.Keys(ctx, "*").Val(), []string{transport.CounterKey(name)})
			})
			return master.FlushAll(ctx).Err()
		})
	}
}

func TestAcquireKeepsLocksApartThatShareACounter(t *testing.T) {
	_, client := clientInMemory(t)
	var a, tagged criticalSection
	for range 5 { // both count in {a}:fence
		first, second := mustAcquire(t, client, "a"), mustAcquire(t, client, "{a}")
		a.enter(t, first)
		tagged.enter(t, second)
		must(t, first.Extend(t.Context()))
		must(t, second.Extend(t.Context()))
		mustRelease(t, first)
		mustRelease(t, second)
	}
}

func TestOptionsDetermineTheFirstRequest(t *testing.T) {
	const ms, s, minute, hour = time.Millisecond, time.Second, time.Minute, time.Hour
	type options = []redlock.Option
	for name, test := range map[string]struct {
		opts                    options
		ttl, timeout, retention time.Duration
	}{
		"defaults":          {nil, 10 * s, 500 * ms, 10 * minute},
		"long TTL":          {options{redlock.WithTTL(hour)}, hour, 500 * ms, 2 * hour},
		"quorum of four":    {options{redlock.WithTTL(400 * ms), redlock.WithQuorum(4)}, 400 * ms, 20 * ms, 10 * minute},
		"quorum of all":     {options{redlock.WithTTL(400 * ms), redlock.WithQuorum(5)}, 400 * ms, 200 * ms, 10 * minute},
		"long hold":         {options{redlock.WithMinHold(hour)}, 10 * s, 500 * ms, 2 * hour},
		"hold, short TTL":   {options{redlock.WithTTL(100 * ms), redlock.WithMinHold(4 * s)}, 400 * ms, 200 * ms, 10 * minute},
		"hold, auto-extend": {options{redlock.WithTTL(s), redlock.WithMinHold(4 * s), redlock.WithAutoExtend(s)}, s, 50 * ms, 10 * minute},
		"short retention":   {options{redlock.WithTTL(s), redlock.WithFenceRetention(2 * s)}, s, 50 * ms, 5 * s},
		"endless retention": {options{redlock.WithFenceRetention(0)}, 10 * s, 500 * ms, 0},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMemoryMasters(5)
			mustAcquire(t, m.client(t, test.opts...), "client options")
			mustAcquire(t, m.client(t), "call options", test.opts...)
			mustHaveSent(t, m, transport.OpAcquire, "client options", "call options")
			for _, r := range m.requests(transport.OpAcquire) {
				mustEqual(t, r.Name+": TTL", r.TTL, test.ttl)
				mustEqual(t, r.Name+": timeout", r.Timeout, test.timeout)
				mustEqual(t, r.Name+": retention", r.Retention, test.retention)
			}
		})
	}
}

func TestRejoinDelayAndRetentionMustCoverTheMinimumHold(t *testing.T) {
	_, client := clientInMemory(t, redlock.WithTTL(time.Second), redlock.WithMinHold(time.Minute))
	for _, opt := range []redlock.Option{redlock.WithRejoinDelay(59 * time.Second), redlock.WithFenceRetention(119 * time.Second)} {
		mustRefuse(t, second(client.TryAcquire(t.Context(), "lock", opt)), "minimum hold 1m0s")
	}
	mustAcquire(t, client, "lock", redlock.WithRejoinDelay(time.Minute), redlock.WithFenceRetention(2*time.Minute))
}

func TestDefaultQuorumIsMoreThanHalf(t *testing.T) {
	for n, want := range map[int]int{1: 1, 2: 2, 3: 2, 4: 3, 5: 3, 6: 4, 7: 4} {
		mustEqual(t, fmt.Sprint("the quorum of ", n), statusOf(t, newMemoryMasters(n).client(t), "lock").Quorum, want)
	}
}

func TestDefaultOwnerIsHostAndPID(t *testing.T) {
	host, err := os.Hostname()
	must(t, err)
	m, _ := lockInMemory(t)
	mustEqual(t, "the owner", redlock.OwnerOf(m.get("lock")[0]), fmt.Sprint(host, ":", os.Getpid()))
	mustEqual(t, "the owner of a foreign value", redlock.OwnerOf("some other value"), "")
}

func TestRetryBackoffDoublesFromMinToMax(t *testing.T) {
	const ms = time.Millisecond
	for _, test := range []struct {
		opts     []redlock.Option
		min, max time.Duration
	}{
		{nil, 10 * ms, 250 * ms},
		{[]redlock.Option{redlock.WithRetry(100*ms, 900*ms)}, 100 * ms, 900 * ms},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, client := clientInMemory(t)
			m.fault = failOn(errRequestLost, 0, 1, 2, 3, 4)
			var attempts []time.Duration
			m.before = beforeOp(transport.OpAcquire, func() { attempts = append(attempts, m.clock.Now().Boot) })
			go client.Acquire(t.Context(), "lock", test.opts...)
			m.passUntil(t, "60 attempts have failed", test.min, func() bool { return len(attempts) >= 60 })
			limit, longest := test.min, time.Duration(0)
			for i := range attempts[1:] {
				pause := attempts[i+1] - attempts[i]
				if pause > limit {
					t.Errorf("pause %d took %v, want at most %v", i, pause, limit)
				}
				limit, longest = min(2*limit, test.max), max(longest, pause)
			}
			if longest <= test.max/2 {
				t.Errorf("the longest pause took %v, want nearly %v", longest, test.max)
			}
		})
	}
}

func TestOnlyDoAndLeadUseTheClientsBackgroundRelease(t *testing.T) {
	const roundTrip = time.Millisecond
	for name, call := range lockingCalls {
		for _, background := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " ", background), inBubble(func(t *testing.T) {
				var traced journal
				opts := []redlock.Option{redlock.WithTrace(&redlock.Trace{Released: traced.trace().Released})}
				want := roundTrip
				if background {
					opts = append(opts, redlock.WithBackgroundRelease())
					if name == "Do" || name == "Lead" {
						want = 0
					}
				}
				m, client := clientInMemory(t, opts...)
				took, err := m.measure(t, roundTrip, func() error {
					return call(t.Context(), client, func(*redlock.Lock) { m.delayAll(roundTrip) }, redlock.WithOwner("me"))
				})
				must(t, err)
				mustEqual(t, "the wait for the release", took, want)
				m.close(t, client) // waits for a background release
				traced.mustHave(t, "lock released after 1ms: <nil>")
			}))
		}
	}
}
