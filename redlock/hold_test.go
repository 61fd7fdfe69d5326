package redlock_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/internal/inject"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// A hold (see WithMinHold) keeps a lock taken for a minimum time after its grant, even if the holder
// releases it or crashes. An attempt asks only for an ordinary lease, 10 s by default. If the hold
// is longer, the client then "places" it: it sends an extension (OpExtend) that covers the hold,
// before the call returns.

// longHold is a minimum hold that is much longer than the default TTL.
const longHold = 5 * time.Minute

// callsWithHold are the ways to get the lock "job". Each returns nil if the work could begin.
var callsWithHold = map[string]func(context.Context, *redlock.Client) error{
	"TryAcquire": func(ctx context.Context, c *redlock.Client) error { return errorOf(c.TryAcquire(ctx, "job")) },
	"Acquire":    func(ctx context.Context, c *redlock.Client) error { return errorOf(c.Acquire(ctx, "job")) },
	"AcquireAll": func(ctx context.Context, c *redlock.Client) error {
		return errorOf(c.AcquireAll(ctx, []string{"job", "other"}))
	},
	"a slot": func(ctx context.Context, c *redlock.Client) error {
		return errorOf(c.Acquire(ctx, "job", redlock.WithSlots(2)))
	},
	"Do": func(ctx context.Context, c *redlock.Client) error {
		return c.Do(ctx, "job", doNothing)
	},
	"Lead": func(ctx context.Context, c *redlock.Client) error {
		quiet := redlock.WithTrace(&redlock.Trace{Refused: func(string, error) {}}) // or Lead logs the outage
		return c.Lead(ctx, "job", doNothing, quiet)
	},
}

// The masters set the key, but their replies and the rollback are lost. The failed attempt must block
// the lock for one TTL, not for the whole hold.
func TestAttemptWithoutAnswersHoldsOnlyALease(t *testing.T) {
	for name, call := range callsWithHold {
		t.Run(name, inBubble(func(t *testing.T) {
			m := newStallingMasters()
			m.loseReplies()
			m.afterAll(transport.OpAcquire, m.loseRequests)
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()

			err := call(ctx, m.stalledClient(t, redlock.WithMinHold(longHold)))

			require.Error(t, err)
			m.assertHolderCount(t, "job", 1)
			time.Sleep(redlock.DefaultTTL)
			m.assertHolderCount(t, "job", 0)
		}))
	}
}

// The call is canceled while the replies to its grant (OpAcquire) or to its hold (OpExtend) are on
// their way. The lock is free long before the lease could expire, so the client must have released
// it.
func TestCallThatIsCanceledAfterItsGrantHoldsNothing(t *testing.T) {
	for name, call := range callsWithHold {
		for _, op := range []transport.Op{transport.OpAcquire, transport.OpExtend} {
			t.Run(fmt.Sprint(name, " at ", op), inBubble(func(t *testing.T) {
				m := newStallingMasters()
				m.setDelays(fake.Trip{Back: time.Millisecond})
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				m.afterAll(op, cancel)

				err := call(ctx, m.stalledClient(t, redlock.WithMinHold(longHold)))

				require.ErrorIs(t, err, context.Canceled)
				time.Sleep(time.Second)
				m.assertHolderCount(t, "job", 0)
			}))
		}
	}
}

// Requests are lost for half of the first lease, so the client must retry the extension. It is
// closed afterward, so only the hold can keep the lock taken.
func TestCallPlacesItsHoldDespiteAStall(t *testing.T) {
	for name, call := range callsWithHold {
		t.Run(name, inBubble(func(t *testing.T) {
			m := newStallingMasters()
			m.setDelays(fake.Trip{Back: time.Millisecond})
			m.afterAll(transport.OpAcquire, func() { m.loseFor(redlock.DefaultTTL / 2) })
			client := m.stalledClient(t, redlock.WithMinHold(longHold))

			require.NoError(t, call(t.Context(), client))
			require.NoError(t, client.Close())

			time.Sleep(longHold - time.Minute)
			m.assertHolderCount(t, "job", 1)
			time.Sleep(time.Minute)
			m.assertHolderCount(t, "job", 0)
		}))
	}
}

func TestUnconfirmedHoldIsReleasedWhenTheMastersReturn(t *testing.T) {
	const outage = time.Minute
	// The masters place the hold, but their replies are lost. Then they become unreachable.
	setUp := func(t *testing.T) (*stallingMasters, *redlock.Client) {
		m := newStallingMasters()
		m.setDelays(fake.Trip{Back: time.Millisecond})
		m.afterAll(transport.OpAcquire, m.loseReplies)
		time.AfterFunc(2*time.Second, func() { m.loseFor(outage) })
		return m, m.stalledClient(t, redlock.WithMinHold(longHold))
	}

	t.Run("TryAcquire", inBubble(func(t *testing.T) {
		m, client := setUp(t)

		_, err := client.TryAcquire(t.Context(), "job")

		requireOnlyError(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "minimum hold")

		// The call gave up when its lease expired, early in the outage.
		time.Sleep(outage / 2)
		m.assertHolderCount(t, "job", 1)
		time.Sleep(outage / 2)
		m.assertHolderCount(t, "job", 0)
	}))

	t.Run("Acquire", inBubble(func(t *testing.T) {
		_, client := setUp(t)

		// The maximum wait is longer than the outage, but shorter than the hold.
		mustRelease(t, mustAcquire(t, client, "job", redlock.WithMaxWait(2*outage)))
	}))
}

func TestAcquireAllPlacesNoHoldWhileItWaits(t *testing.T) {
	// setUp starts a call that acquires "job", and lets it wait a minute for the rival's lock "other".
	setUp := func(t *testing.T) (m *stallingMasters, rival *redlock.Lock, done chan error) {
		m = newStallingMasters()
		rival = mustAcquire(t, m.healthyClient(t), "other", redlock.WithTTL(time.Hour))
		done = make(chan error, 1)
		client := m.stalledClient(t, redlock.WithMinHold(longHold))
		go func() { done <- errorOf(client.AcquireAll(t.Context(), []string{"job", "other"})) }()
		time.Sleep(time.Minute)
		return m, rival, done
	}

	t.Run("the waiter is partitioned", inBubble(func(t *testing.T) {
		m, _, done := setUp(t)

		m.loseRequests()
		// "job" is free after one TTL, so its keys cannot have covered the hold.
		time.Sleep(redlock.DefaultTTL + time.Second)

		m.assertHolderCount(t, "job", 0)
		require.ErrorIs(t, <-done, redlock.ErrExpired)
	}))

	t.Run("the rival releases", inBubble(func(t *testing.T) {
		m, rival, done := setUp(t)

		mustRelease(t, rival)

		require.NoError(t, <-done)
		time.Sleep(longHold - 2*time.Minute) // four minutes after "job" was granted
		m.assertHolderCount(t, "job", 1)
	}))
}

func TestLeaseThatIsNotExtendedLastsAsLongAsTheHold(t *testing.T) {
	const hold = time.Hour
	m, l := lockInMemory(t, redlock.WithTTL(time.Second), redlock.WithMinHold(hold))

	m.clock.Advance(hold - time.Minute)
	require.NoError(t, l.Context().Err())
	assert.Len(t, m.requests(transport.OpExtend), 1, "only the extension that placed the hold")

	m.clock.Advance(time.Minute)
	require.ErrorIs(t, l.Err(), redlock.ErrExpired)
}

// Such a caller relies on the long lease that the hold gave it, so each extension must last an hour
// too.
func TestExtendAddsTheHoldIfTheCallerExtendsLessOftenThanItsTTL(t *testing.T) {
	const ttl, hold = time.Second, time.Hour
	m, l := lockInMemory(t, redlock.WithTTL(ttl), redlock.WithMinHold(hold))

	for range 4 {
		m.clock.Advance(hold - 10*time.Minute)
		require.NoError(t, l.Extend(t.Context()))
	}

	// One extension within the TTL does not change that.
	m.clock.Advance(ttl / 2)
	require.NoError(t, l.Extend(t.Context()))

	m.clock.Advance(hold - time.Minute)
	require.NoError(t, l.Err())
}

func TestExtendAddsOnlyTheTTLIfTheCallerExtendsInTime(t *testing.T) {
	const ttl, hold = time.Minute, 5 * time.Minute
	// The first lease covers two master timeouts, so it is longer than the TTL too.
	m, l := lockInMemory(t, redlock.WithTTL(ttl), redlock.WithMinHold(hold), redlock.WithMasterTimeout(ttl))

	for m.clock.Now().Boot < hold+ttl {
		m.clock.Advance(ttl / 2)
		require.NoError(t, l.Extend(t.Context()))
	}

	m.clock.Advance(ttl)
	require.ErrorIs(t, l.Err(), redlock.ErrExpired)
}

// The grant and the hold need a round trip of 80 ms each, which together exceed the TTL. The attempt
// must therefore ask for a longer first lease.
func TestHoldIsPlacedEvenIfTheTTLIsShorterThanTheRoundTrips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newStallingMasters()
		m.setDelays(fake.Trip{There: 40 * time.Millisecond, Back: 40 * time.Millisecond})
		client := m.stalledClient(t, redlock.WithTTL(100*time.Millisecond), redlock.WithMinHold(longHold))

		_, err := client.TryAcquire(t.Context(), "job")

		assert.NoError(t, err)
	})
}

func TestHoldWithinTheTTLNeedsOneRoundTrip(t *testing.T) {
	m, _ := lockInMemory(t, redlock.WithMinHold(redlock.DefaultTTL))

	assert.Len(t, m.requests(), 1)
}

func TestReleaseKeepsTheLockForItsMinimumHold(t *testing.T) {
	const hold = 3 * time.Second
	workOneSecond := func(m *memoryMasters) func(context.Context, *redlock.Lock) error {
		return func(context.Context, *redlock.Lock) error {
			m.clock.Advance(time.Second)
			return nil
		}
	}

	// Each case holds the lock for one second.
	tests := map[string]func(t *testing.T, m *memoryMasters, client *redlock.Client){
		"Release": func(t *testing.T, m *memoryMasters, client *redlock.Client) {
			l := mustAcquire(t, client, "lock")
			m.clock.Advance(time.Second)
			mustRelease(t, l)
			require.ErrorIs(t, l.Release(t.Context()), redlock.ErrReleased)
		},
		"Do": func(t *testing.T, m *memoryMasters, client *redlock.Client) {
			require.NoError(t, client.Do(t.Context(), "lock", workOneSecond(m)))
		},
		"Do with a background release": func(t *testing.T, m *memoryMasters, client *redlock.Client) {
			require.NoError(t, client.Do(t.Context(), "lock", workOneSecond(m), redlock.WithBackgroundRelease()))
		},
		"AcquireAll": func(t *testing.T, m *memoryMasters, client *redlock.Client) {
			ls := mustAcquireAll(t, t.Context(), client, "lock", "another lock")
			m.clock.Advance(time.Second)
			require.NoError(t, ls.Release(t.Context()))
		},
		"the last of two handles": func(t *testing.T, m *memoryMasters, client *redlock.Client) {
			outer := mustAcquire(t, client, "lock", redlock.WithReentrant())
			inner, err := client.TryAcquire(outer.Context(), "lock", redlock.WithReentrant())
			require.NoError(t, err)
			mustRelease(t, outer)
			m.clock.Advance(time.Second)
			mustRelease(t, inner)
		},
		"after an extension": func(t *testing.T, m *memoryMasters, client *redlock.Client) {
			l := mustAcquire(t, client, "lock", redlock.WithAutoExtend(redlock.NoLimit), redlock.WithTTL(time.Second))
			m.clock.Advance(time.Second)
			require.NoError(t, l.Extend(t.Context()))
			mustRelease(t, l)
		},
	}
	for name, use := range tests {
		t.Run(name, func(t *testing.T) {
			m := newMemoryMasters(5)

			use(t, m, m.client(t, redlock.WithMinHold(hold)))

			requireFreeAfter(t, m, "lock", hold-time.Second)
		})
	}
}

func TestReleaseDeletesTheKeyAfterTheMinimumHold(t *testing.T) {
	m, l := lockInMemory(t, redlock.WithMinHold(time.Second))
	m.clock.Advance(time.Second)

	mustRelease(t, l)

	m.assertKeyCount(t, "lock", 0)
}

func TestMinimumHoldOutlastsAHolderThatIsGone(t *testing.T) {
	const hold = 3 * time.Second
	m := newMemoryMasters(5)
	m.clock.Advance(time.Hour) // the hold must count from the attempt, not from the clock's zero

	// The holder never releases the lock.
	mustAcquire(t, m.client(t), "lock", redlock.WithTTL(time.Second), redlock.WithMinHold(hold))

	requireFreeAfter(t, m, "lock", hold)
}

// Any request of the holder may reach a master after the release, and more than once.
func TestLateRequestDoesNotChangeTheMinimumHold(t *testing.T) {
	const hold, step = 3 * time.Second, time.Second
	m, l := lockInMemory(t, redlock.WithMinHold(hold))
	m.deleteKey("lock", 0) // so that the extension sends a repair
	m.clock.Advance(step)
	require.NoError(t, l.Extend(t.Context()))
	eventually(t, "the key is repaired", func() bool { return m.held("lock") == 5 })
	mustRelease(t, l)

	late := m.requests()
	m.clock.Advance(step)
	for _, r := range late {
		m.deliver(r, 0, 1, 2, 3, 4)
	}

	sent := m.requests(transport.OpAcquire, transport.OpExtend, transport.OpRepair, transport.OpRelease)
	assert.Len(t, sent, 4, "one request of each kind was late")
	requireFreeAfter(t, m, "lock", hold-2*step)
}

func TestMinimumHoldReachesAMasterThatMissedTheRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const hold = 4 * time.Second
		const lastMaster = 2
		m := newMemoryMasters(3)
		m.clock.Advance(time.Hour)
		client := m.client(t, redlock.WithMinHold(hold))
		l := mustAcquire(t, client, "lock")

		m.setFault(failOn(errRequestLost, lastMaster))
		mustRelease(t, l)
		m.setFault(nil)

		m.advanceUntil(t, "the release is repeated", 10*time.Millisecond, func() bool {
			return m.releasesOn(lastMaster, "lock") == 2
		})
		m.assertKeyCount(t, "lock", 3)
		elapsed := m.clock.Now().Boot - time.Hour
		requireFreeAfter(t, m, "lock", hold-elapsed)
		m.assertKeyCount(t, "lock", 0) // without the retry, the last master would keep its key for 10 s
	})
}

// The holder's wall clock may jump while the job runs.
func TestClockJumpDoesNotChangeTheMinimumHold(t *testing.T) {
	const hold, work = 3 * time.Second, time.Second
	for _, step := range []time.Duration{2 * time.Second, -time.Hour} {
		t.Run(step.String(), func(t *testing.T) {
			m, l := lockInMemory(t, redlock.WithMinHold(hold))
			m.clock.Advance(work)

			m.clock.StepWall(step)
			mustRelease(t, l)

			requireFreeAfter(t, m, "lock", hold-work)
		})
	}
}

func TestAcquireAllKeepsNoMinimumHoldIfItFails(t *testing.T) {
	m := newMemoryMasters(3)
	m.put("b", "rival", 0, 1, 2)

	_, err := m.client(t).AcquireAll(t.Context(), []string{"a", "b"},
		redlock.WithMinHold(time.Second), redlock.WithMaxWait(0))

	requireOnlyError(t, err, redlock.ErrHeld)
	m.assertKeyCount(t, "a", 0)
}

func TestErrorNamesTheOwnerOfAMinimumHold(t *testing.T) {
	m := newMemoryMasters(3)
	client := m.client(t, redlock.WithMinHold(time.Second), redlock.WithOwner("web-3"))
	mustRelease(t, mustAcquire(t, client, "lock"))

	_, err := client.TryAcquire(t.Context(), "lock")

	var q *redlock.QuorumError
	require.ErrorAs(t, err, &q)
	assert.Equal(t, "web-3 (minimum hold)", q.Owner, "error: %v", err)
}

// Only three masters granted the lock. The release leaves the key in place for the rest of the hold,
// and also sets it on the two masters that have become free.
func TestMinimumHoldReachesTheMastersThatARivalHad(t *testing.T) {
	m := newMemoryMasters(5)
	m.put("lock", "rival", 0, 1)
	l := mustAcquire(t, m.client(t), "lock", redlock.WithMinHold(time.Minute))
	m.deleteKey("lock", 0, 1)

	mustRelease(t, l)

	m.assertKeyCount(t, "lock", 5)
}

func TestMinimumHoldLengthensNeitherLeaseNorLimit(t *testing.T) {
	const hold = 10 * time.Minute
	m, l := lockInMemory(t, redlock.WithMinHold(hold), redlock.WithAutoExtend(time.Minute))
	assert.Equal(t, defaultLease, l.Remaining())

	m.clock.Advance(time.Minute - time.Second)
	require.NoError(t, l.Err())

	m.clock.Advance(time.Second)
	require.ErrorIs(t, l.Err(), redlock.ErrExpired)
	requireFreeAfter(t, m, "lock", hold-time.Minute)
}

func TestLockOfACrashedHolderIsFreeAfterItsHoldAndItsLastLease(t *testing.T) {
	const ttl, hold = 5 * time.Second, 22 * time.Second
	tests := map[string]struct{ crashAt, wantLeft time.Duration }{
		"right after the grant":     {crashAt: 0, wantLeft: hold},
		"early in the hold":         {crashAt: 9 * time.Second, wantLeft: hold - 9*time.Second},
		"just before the hold ends": {crashAt: hold - time.Second, wantLeft: ttl},
		"after the hold":            {crashAt: 30 * time.Second, wantLeft: ttl},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			m, l := lockInMemory(t, redlock.WithTTL(ttl), redlock.WithMinHold(hold))

			// The holder extends its lock every 3 s until it crashes.
			for m.clock.Now().Boot < test.crashAt {
				// Each master loses the key in turn, so that repairs must restore the hold too.
				elapsedSeconds := int(m.clock.Now().Boot / time.Second)
				m.deleteKey("lock", elapsedSeconds%5)
				m.clock.Advance(3 * time.Second)
				require.NoError(t, l.Extend(t.Context()))
				m.assertKeyCount(t, "lock", 5)
			}

			for master := range m.masters {
				assert.Equal(t, test.wantLeft, m.timeLeft(master, "lock"), "the key's TTL on master %d", master)
			}
			requireFreeAfter(t, m, "lock", test.wantLeft)
		})
	}
}

func TestDefaultLeaseCoversTheHoldOfALockThatIsNotExtended(t *testing.T) {
	m, l := lockInMemory(t, redlock.WithMinHold(time.Hour))

	m.clock.Advance(time.Hour / 2)

	require.NoError(t, l.Err())
}

func TestReleaseFreesALockWhoseHoldIsCanceled(t *testing.T) {
	m, l := lockInMemory(t, redlock.WithMinHold(time.Hour))

	l.CancelMinHold()
	mustRelease(t, l)

	m.assertKeyCount(t, "lock", 0)
}

// Each reentrant acquisition returns another handle, a *Lock, for the same grant.
func TestCancelMinHoldWorksOnlyOnTheLastHandle(t *testing.T) {
	tests := map[string]struct {
		run      func(t *testing.T, outer, inner *redlock.Lock)
		wantLeft time.Duration
	}{
		"one of two handles": {
			run: func(t *testing.T, _, inner *redlock.Lock) {
				inner.CancelMinHold()
				mustRelease(t, inner)
			},
			wantLeft: time.Hour,
		},
		"a released handle": {
			run: func(t *testing.T, _, inner *redlock.Lock) {
				mustRelease(t, inner)
				inner.CancelMinHold()
			},
			wantLeft: time.Hour,
		},
		"the last handle": {
			run: func(t *testing.T, outer, inner *redlock.Lock) {
				mustRelease(t, inner)
				outer.CancelMinHold()
			},
			wantLeft: 0,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			m, client := clientInMemory(t, redlock.WithReentrant(), redlock.WithMinHold(time.Hour))
			outer := mustAcquire(t, client, "lock")
			sent := len(m.requests())
			inner := mustTryAcquire(t, outer.Context(), client, "lock")

			test.run(t, outer, inner)
			assert.Len(t, m.requests(), sent, "nothing is sent before the last release")

			mustRelease(t, outer)
			assert.Equal(t, test.wantLeft, m.timeLeft(0, "lock"), "the remaining hold")
		})
	}
}

// requireFreeAfter checks that another client gets the lock when d has passed, and not before.
func requireFreeAfter(t *testing.T, m *memoryMasters, name string, d time.Duration) {
	t.Helper()
	other := m.client(t)

	m.clock.Advance(d)
	mustFailToAcquire(t, other, name, redlock.ErrHeld)

	m.clock.Advance(time.Millisecond) // Redis keeps a key through its last millisecond
	mustRelease(t, mustTryAcquire(t, t.Context(), other, name))
}

// stallingMasters are three masters in a synctest bubble. A test can delay or lose the traffic of one client.
type stallingMasters struct {
	mu      sync.Mutex
	masters []*fake.Master
	trip    atomic.Pointer[fake.Trip]
	after   func(*transport.Request) // called when a master has run a request of that client
}

func newStallingMasters() *stallingMasters {
	m := &stallingMasters{after: func(*transport.Request) {}}
	m.setDelays(fake.Trip{})
	for i := range 3 {
		m.masters = append(m.masters, fake.New(i+1, &m.mu, time.Now))
	}
	return m
}

// setDelays sets the delays of all later requests and replies. A delay of clock.Forever loses them.
func (m *stallingMasters) setDelays(trip fake.Trip) { m.trip.Store(&trip) }

func (m *stallingMasters) loseRequests() { m.setDelays(fake.Trip{There: clock.Forever}) }
func (m *stallingMasters) loseReplies()  { m.setDelays(fake.Trip{Back: clock.Forever}) }

// loseFor loses all requests for a time.
func (m *stallingMasters) loseFor(d time.Duration) {
	m.loseRequests()
	time.AfterFunc(d, func() { m.setDelays(fake.Trip{}) })
}

// stalledClient returns a client whose traffic the test controls.
func (m *stallingMasters) stalledClient(t *testing.T, opts ...redlock.Option) *redlock.Client {
	route := func(time.Duration) fake.Trip { return *m.trip.Load() }
	after := func(r *transport.Request) { m.after(r) }
	return m.client(t, route, after, opts...)
}

// healthyClient returns a client that always reaches the masters.
func (m *stallingMasters) healthyClient(t *testing.T) *redlock.Client {
	noDelay := func(time.Duration) fake.Trip { return fake.Trip{} }
	return m.client(t, noDelay, func(*transport.Request) {})
}

// client returns a client whose delays come from route. It calls after whenever a master has run a request.
func (m *stallingMasters) client(
	t *testing.T, route func(time.Duration) fake.Trip, after func(*transport.Request), opts ...redlock.Option,
) *redlock.Client {
	t.Helper()
	var all []transport.Master
	for _, master := range m.masters {
		all = append(all, &fake.Link{
			Master: master,
			Clock:  clock.Runtime(),
			Route:  route,
			Run: func(r *transport.Request) transport.Reply {
				m.mu.Lock()
				defer m.mu.Unlock()
				defer after(r)
				return master.Run(r)
			},
		})
	}

	client, err := inject.NewOver(all, append(opts, redlock.WithClock(clock.Runtime()))...)
	require.NoError(t, err)
	t.Cleanup(func() { client.Close() })
	return client
}

// afterAll calls f once, when each master has run one request with this operation.
func (m *stallingMasters) afterAll(op transport.Op, f func()) {
	seen := 0
	m.after = func(r *transport.Request) {
		if r.Op != op {
			return
		}
		seen++
		if seen == len(m.masters) {
			f()
		}
	}
}

// assertHolderCount checks how many holders Status finds in the first two slots of a lock.
func (m *stallingMasters) assertHolderCount(t *testing.T, name string, want int) {
	t.Helper()
	status, err := m.healthyClient(t).Status(t.Context(), name, redlock.WithSlots(2))
	require.NoError(t, err)
	assert.Len(t, status.Holders, want, "holders of %q", name)
}
