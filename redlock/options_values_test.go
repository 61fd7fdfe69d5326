package redlock_test

import (
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/inject"
	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// The default timeout is a twentieth of the TTL, but between 5 ms and 500 ms.
func TestMasterTimeoutFollowsTheTTLWithinItsBounds(t *testing.T) {
	tests := map[string]struct{ ttl, want time.Duration }{
		"below the lower bound": {ttl: 10 * time.Millisecond, want: 5 * time.Millisecond},
		"at the lower bound":    {ttl: 100 * time.Millisecond, want: 5 * time.Millisecond},
		"between the bounds":    {ttl: time.Second, want: 50 * time.Millisecond},
		"at the upper bound":    {ttl: 10 * time.Second, want: 500 * time.Millisecond},
		"above the upper bound": {ttl: 10 * time.Hour, want: 500 * time.Millisecond},
		"longest TTL":           {ttl: redlock.MaxTTL, want: 500 * time.Millisecond},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			m := newMemoryMasters(5)

			l := mustAcquire(t, m.client(t), "lock", redlock.WithTTL(test.ttl), redlock.WithFenceRetention(0))
			mustRelease(t, l)

			for _, r := range m.requests() {
				assert.Equal(t, test.want, r.Timeout, "the timeout of %v", r.Op)
			}
		})
	}
}

func TestAcquireAcceptsTheLargestValues(t *testing.T) {
	m := newMemoryMasters(5)
	client := m.client(t, redlock.WithQuorum(5))

	l := mustAcquire(t, client, strings.Repeat("x", redlock.MaxNameLen),
		redlock.WithTTL(redlock.MaxTTL),
		redlock.WithDriftFactor(0),
		redlock.WithRetry(1, math.MaxInt64),
		redlock.WithAutoExtend(redlock.NoLimit),
		redlock.WithFenceRetention(math.MaxInt64),
		redlock.WithOwner(strings.Repeat("x", 128)))

	assert.Equal(t, redlock.MaxTTL-2*time.Millisecond, l.Remaining(), "the TTL minus the fixed part of the drift")
	mustRelease(t, l)
}

func TestAcquireTruncatesTheTTLToWholeMilliseconds(t *testing.T) {
	m := newMemoryMasters(5)

	l := mustAcquire(t, m.client(t), "lock",
		redlock.WithTTL(time.Second+999*time.Microsecond), redlock.WithDriftFactor(0))

	assert.Equal(t, time.Second, m.requests(transport.OpAcquire)[0].TTL)
	assert.Equal(t, time.Second-2*time.Millisecond, l.Remaining(), "the TTL minus the fixed part of the drift")
}

func TestAcquireFailsWithoutRandomNumbers(t *testing.T) {
	m := newMemoryMasters(5)

	_, err := m.client(t, inject.WithRandom(strings.NewReader("too short"))).TryAcquire(t.Context(), "lock")

	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
	assertNothingSent(t, m)
}

// unusualNames are valid lock names that could be mistaken for syntax, for one of our own keys, or for a hash tag.
var unusualNames = []string{
	// White space and control characters.
	" ", "a lock with spaces ", "line\nbreak\r\n", "\x00", "zero\x00inside",
	// Valid and invalid UTF-8.
	"schloß", "锁", "🔒", "\xff\xfe", "half \xe2\x82",
	// The syntax of formats, patterns, shells, Lua and Redis.
	"%s %d", "*", "?[a-z]", "'\"`$(rm)", "-1", "0", "nil", "EVAL",
	// Names that resemble the key of a token counter or a waiter list.
	"a:fence:b", ":fenc", "lock:FENCE", "lock:wait", ":wait", "{}:wait",
	// Complete and incomplete hash tags.
	"{", "}", "{}", "}{", "{{", "}}", "{}{", "{a}", "{a", "a}", "a{b}c", "a{}b", "a{}{b}", "{{a}}", "{a}{b}", "a{b}c}d",
	// The longest names.
	strings.Repeat("x", redlock.MaxNameLen),
	strings.Repeat("{", redlock.MaxNameLen),
	strings.Repeat("\x00", redlock.MaxNameLen),
}

func TestAcquireAcceptsUnusualNames(t *testing.T) {
	c := startMasters(t, 5)
	client := c.client()

	for _, name := range unusualNames {
		l := mustAcquire(t, client, name)
		assert.Equal(t, name, l.Name())
		require.NoError(t, l.Extend(bounded(t)))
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

// The locks "a" and "{a}" both take their tokens from the counter {a}:fence. They can still be held at the same
// time, and the tokens of each must increase, which criticalSection.enter checks.
func TestAcquireKeepsLocksApartThatShareACounter(t *testing.T) {
	_, client := clientInMemory(t)
	var a, tagged criticalSection

	for range 5 {
		first, second := mustAcquire(t, client, "a"), mustAcquire(t, client, "{a}")
		a.enter(t, first)
		tagged.enter(t, second)
		require.NoError(t, first.Extend(t.Context()))
		require.NoError(t, second.Extend(t.Context()))
		mustRelease(t, first)
		mustRelease(t, second)
	}
}

// An earlier release may hold a lock with such a name.
func TestWaiterDoesNotOverwriteALockNamedLikeTheWaiterList(t *testing.T) {
	c := startMasters(t, 1)
	c.set("{lock}:wait", goneHolder)
	l := mustAcquire(t, c.client(), "lock")

	_, err := c.client().Acquire(bounded(t), "lock", redlock.WithMaxWait(100*time.Millisecond))

	require.ErrorIs(t, err, redlock.ErrHeld)
	mustRelease(t, l)
	assert.Equal(t, goneHolder, c.direct[0].Get(bounded(t), "{lock}:wait").Val())
}

// A key lives for the TTL or the minimum hold, whichever is longer. The default timeout is a twentieth
// of that time (of the TTL, with auto-extend), or half if the quorum needs all masters, but at most
// 500 ms. The default retention is twice that time, but at least 10 minutes.
func TestOptionsDetermineTheFirstRequest(t *testing.T) {
	const ms, s, minute, hour = time.Millisecond, time.Second, time.Minute, time.Hour
	type options = []redlock.Option
	type times struct{ ttl, timeout, retention time.Duration }
	tests := map[string]struct {
		opts options
		want times
	}{
		"defaults": {want: times{ttl: 10 * s, timeout: 500 * ms, retention: 10 * minute}},
		"long TTL": {
			opts: options{redlock.WithTTL(hour)},
			want: times{ttl: hour, timeout: 500 * ms, retention: 2 * hour},
		},
		"quorum of four": {
			opts: options{redlock.WithTTL(400 * ms), redlock.WithQuorum(4)},
			want: times{ttl: 400 * ms, timeout: 20 * ms, retention: 10 * minute},
		},
		"quorum of all": {
			opts: options{redlock.WithTTL(400 * ms), redlock.WithQuorum(5)},
			want: times{ttl: 400 * ms, timeout: 200 * ms, retention: 10 * minute},
		},
		"long hold": {
			opts: options{redlock.WithMinHold(hour)},
			want: times{ttl: 10 * s, timeout: 500 * ms, retention: 2 * hour},
		},
		"hold, short TTL": {
			opts: options{redlock.WithTTL(100 * ms), redlock.WithMinHold(4 * s)},
			want: times{ttl: 400 * ms, timeout: 200 * ms, retention: 10 * minute}, // the TTL covers two rounds
		},
		"hold, auto-extend": {
			opts: options{redlock.WithTTL(s), redlock.WithMinHold(4 * s), redlock.WithAutoExtend(s)},
			want: times{ttl: s, timeout: 50 * ms, retention: 10 * minute},
		},
		"short retention": {
			opts: options{redlock.WithTTL(s), redlock.WithFenceRetention(2 * s)},
			want: times{ttl: s, timeout: 50 * ms, retention: 5 * s}, // the minimum retention
		},
		"endless retention": {
			opts: options{redlock.WithFenceRetention(0)},
			want: times{ttl: 10 * s, timeout: 500 * ms, retention: 0},
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			m := newMemoryMasters(5)

			mustAcquire(t, m.client(t, test.opts...), "client options")
			mustAcquire(t, m.client(t), "call options", test.opts...)

			assertSent(t, m, transport.OpAcquire, "client options", "call options")
			for _, r := range m.requests(transport.OpAcquire) {
				assert.Equal(t, test.want.ttl, r.TTL, "%s: TTL", r.Name)
				assert.Equal(t, test.want.timeout, r.Timeout, "%s: timeout", r.Name)
				assert.Equal(t, test.want.retention, r.Retention, "%s: retention", r.Name)
			}
		})
	}
}

func TestRejoinDelayAndRetentionMustCoverTheMinimumHold(t *testing.T) {
	const hold = time.Minute
	_, client := clientInMemory(t, redlock.WithTTL(time.Second), redlock.WithMinHold(hold))

	_, err := client.TryAcquire(t.Context(), "lock", redlock.WithRejoinDelay(hold-time.Second))
	requireInvalid(t, err, "minimum hold 1m0s")

	_, err = client.TryAcquire(t.Context(), "lock", redlock.WithFenceRetention(2*hold-time.Second))
	requireInvalid(t, err, "minimum hold 1m0s")

	mustAcquire(t, client, "lock", redlock.WithRejoinDelay(hold), redlock.WithFenceRetention(2*hold))
}

func TestDefaultQuorumIsMoreThanHalf(t *testing.T) {
	tests := []struct{ masters, want int }{
		{masters: 1, want: 1},
		{masters: 2, want: 2},
		{masters: 3, want: 2},
		{masters: 4, want: 3},
		{masters: 5, want: 3},
		{masters: 6, want: 4},
		{masters: 7, want: 4},
	}
	for _, test := range tests {
		t.Run(fmt.Sprint(test.masters, " masters"), func(t *testing.T) {
			client := newMemoryMasters(test.masters).client(t)

			status := statusOf(t, client, "lock")

			assert.Equal(t, test.want, status.Quorum)
		})
	}
}

func TestDefaultOwnerIsHostAndPID(t *testing.T) {
	host, err := os.Hostname()
	require.NoError(t, err)

	m, _ := lockInMemory(t)

	assert.Equal(t, fmt.Sprint(host, ":", os.Getpid()), keyspace.OwnerOf(m.get("lock")[0]))
	assert.Empty(t, keyspace.OwnerOf("some other value"), "the owner of a foreign value")
}

// Each pause is random, up to a limit that doubles from min to max. So the test checks that no pause exceeds its
// limit, and that among 60 attempts at least one pause is in the upper half of the range.
func TestRetryBackoffDoublesFromMinToMax(t *testing.T) {
	const ms = time.Millisecond
	tests := map[string]struct {
		opts     []redlock.Option
		min, max time.Duration
	}{
		"default":   {min: 10 * ms, max: 250 * ms},
		"WithRetry": {opts: []redlock.Option{redlock.WithRetry(100*ms, 900*ms)}, min: 100 * ms, max: 900 * ms},
	}
	for name, test := range tests {
		t.Run(name, inBubble(func(t *testing.T) {
			m, client := clientInMemory(t)
			m.fault = failOn(errRequestLost, 0, 1, 2, 3, 4)
			var attempts []time.Duration
			m.before = beforeOp(transport.OpAcquire, func() { attempts = append(attempts, m.clock.Now().Boot) })

			go client.Acquire(t.Context(), "lock", test.opts...)
			m.advanceUntil(t, "60 attempts have failed", test.min, func() bool { return len(attempts) >= 60 })

			limit, longest := test.min, time.Duration(0)
			for i := range attempts[1:] {
				pause := attempts[i+1] - attempts[i]
				assert.LessOrEqual(t, pause, limit, "pause %d", i)
				limit = min(2*limit, test.max)
				longest = max(longest, pause)
			}
			assert.Greater(t, longest, test.max/2, "the longest pause must come near the maximum")
		}))
	}
}

// If WithBackgroundRelease is set on the client, Do and Lead return without waiting for the release, but all other
// calls still wait. Only the release takes time here, so the duration of a call shows whether it has waited.
func TestOnlyDoAndLeadUseTheClientsBackgroundRelease(t *testing.T) {
	const roundTrip = time.Millisecond
	tests := map[string]struct {
		opts       []redlock.Option
		wantNoWait []string // the calls that return before the masters reply
	}{
		"foreground": {},
		"background": {
			opts:       []redlock.Option{redlock.WithBackgroundRelease()},
			wantNoWait: []string{"Do", "Lead"},
		},
	}
	for name, call := range lockingCalls {
		for mode, test := range tests {
			t.Run(name+"/"+mode, inBubble(func(t *testing.T) {
				want := roundTrip
				if slices.Contains(test.wantNoWait, name) {
					want = 0
				}
				var traced journal
				trace := redlock.WithTrace(&redlock.Trace{Released: traced.trace().Released})
				m, client := clientInMemory(t, append(test.opts, trace)...)
				delayRelease := func(*redlock.Lock) { m.delayAll(roundTrip) }

				took, err := m.measure(t, roundTrip, func() error {
					// An unrelated option must not make the client's option count as one of the call's.
					return call(t.Context(), client, delayRelease, redlock.WithOwner("me"))
				})

				require.NoError(t, err)
				assert.Equal(t, want, took, "the wait for the release")
				m.close(t, client) // waits for a background release
				traced.assertNewLines(t, "lock released after 1ms: <nil>")
			}))
		}
	}
}
