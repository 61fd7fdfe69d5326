package redlock_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

const longHold = 5 * time.Minute

// stallingMasters are three masters in a synctest bubble. A test can delay or lose the traffic of one client.
type stallingMasters struct {
	mu      sync.Mutex
	masters []*fake.Master
	trip    atomic.Pointer[fake.Trip]
	after   func(*transport.Request) // a master has run a request of that client
}

func newStallingMasters() *stallingMasters {
	m := &stallingMasters{after: func(*transport.Request) {}}
	m.set(fake.Trip{})
	for i := range 3 {
		m.masters = append(m.masters, fake.New(i+1, &m.mu, time.Now))
	}
	return m
}

func (m *stallingMasters) set(trip fake.Trip) { m.trip.Store(&trip) }

// loseFor loses all requests for a time.
func (m *stallingMasters) loseFor(d time.Duration) {
	m.set(fake.Trip{There: clock.Forever})
	time.AfterFunc(d, func() { m.set(fake.Trip{}) })
}

func (m *stallingMasters) client(t *testing.T, stalls bool, opts ...redlock.Option) *redlock.Client {
	var all []transport.Master
	for _, master := range m.masters {
		all = append(all, &fake.Link{
			Master: master, Clock: clock.Runtime(),
			Route: func(time.Duration) (trip fake.Trip) {
				if stalls {
					trip = *m.trip.Load()
				}
				return trip
			},
			Run: func(r *transport.Request) transport.Reply {
				m.mu.Lock()
				defer m.mu.Unlock()
				if stalls {
					defer m.after(r)
				}
				return master.Run(r)
			},
		})
	}
	client, err := redlock.NewOver(all, append(opts, redlock.WithClock(clock.Runtime()))...)
	must(t, err)
	t.Cleanup(func() { client.Close() })
	return client
}

// afterAll calls f when each master has run one request with this operation.
func (m *stallingMasters) afterAll(op transport.Op, f func()) {
	seen := 0
	m.after = func(r *transport.Request) {
		if r.Op == op {
			if seen++; seen == len(m.masters) {
				f()
			}
		}
	}
}

// callsWithHold are the ways to get the lock "job". Each returns nil if the work could begin.
var callsWithHold = map[string]func(context.Context, *redlock.Client) error{
	"TryAcquire": func(ctx context.Context, c *redlock.Client) error { return second(c.TryAcquire(ctx, "job")) },
	"Acquire":    func(ctx context.Context, c *redlock.Client) error { return second(c.Acquire(ctx, "job")) },
	"AcquireAll": func(ctx context.Context, c *redlock.Client) error {
		return second(c.AcquireAll(ctx, []string{"job", "other"}))
	},
	"a slot": func(ctx context.Context, c *redlock.Client) error {
		return second(c.Acquire(ctx, "job", redlock.WithSlots(2)))
	},
	"Do": func(ctx context.Context, c *redlock.Client) error {
		return c.Do(ctx, "job", func(context.Context, *redlock.Lock) error { return nil })
	},
	"Lead": func(ctx context.Context, c *redlock.Client) error {
		return c.Lead(ctx, "job", func(context.Context, *redlock.Lock) error { return nil }, redlock.WithTrace(&redlock.Trace{Refused: func(string, error) {}}))
	},
}

func (m *stallingMasters) mustHaveHolders(t *testing.T, name string, want int) {
	t.Helper()
	status, err := m.client(t, false).Status(t.Context(), name, redlock.WithSlots(2))
	must(t, err)
	mustEqual(t, "holders of "+name, len(status.Holders), want)
}

func TestAttemptWithoutAnswersHoldsOnlyALease(t *testing.T) {
	for name, call := range callsWithHold {
		t.Run(name, inBubble(func(t *testing.T) {
			m := newStallingMasters()
			m.set(fake.Trip{Back: clock.Forever})
			m.afterAll(transport.OpAcquire, func() { m.set(fake.Trip{There: clock.Forever}) })
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			if call(ctx, m.client(t, true, redlock.WithMinHold(longHold))) == nil {
				t.Fatal("the call has succeeded")
			}
			m.mustHaveHolders(t, "job", 1)
			time.Sleep(redlock.DefaultTTL)
			m.mustHaveHolders(t, "job", 0)
		}))
	}
}

func TestCallThatIsCanceledAfterItsGrantHoldsNothing(t *testing.T) {
	for name, call := range callsWithHold {
		for _, op := range []transport.Op{transport.OpAcquire, transport.OpExtend} {
			t.Run(fmt.Sprint(name, " at ", op), inBubble(func(t *testing.T) {
				m := newStallingMasters()
				m.set(fake.Trip{Back: time.Millisecond})
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				m.afterAll(op, cancel)
				mustBe(t, call(ctx, m.client(t, true, redlock.WithMinHold(longHold))), context.Canceled)
				time.Sleep(time.Second)
				m.mustHaveHolders(t, "job", 0)
			}))
		}
	}
}

func TestCallPlacesItsHoldDespiteAStall(t *testing.T) {
	for name, call := range callsWithHold {
		t.Run(name, inBubble(func(t *testing.T) {
			m := newStallingMasters()
			m.set(fake.Trip{Back: time.Millisecond})
			m.afterAll(transport.OpAcquire, func() { m.loseFor(5 * time.Second) })
			client := m.client(t, true, redlock.WithMinHold(longHold))
			must(t, call(t.Context(), client))
			must(t, client.Close())
			time.Sleep(longHold - time.Minute)
			m.mustHaveHolders(t, "job", 1)
			time.Sleep(time.Minute)
			m.mustHaveHolders(t, "job", 0)
		}))
	}
}

func TestUnconfirmedHoldEndsWhenTheMastersReturn(t *testing.T) {
	for _, waits := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			m := newStallingMasters()
			m.set(fake.Trip{Back: time.Millisecond})
			m.afterAll(transport.OpAcquire, func() { m.set(fake.Trip{Back: clock.Forever}) })
			time.AfterFunc(2*time.Second, func() { m.loseFor(time.Minute) })
			client := m.client(t, true, redlock.WithMinHold(longHold))
			if waits {
				drop(t, take(t, client, "job", redlock.WithMaxWait(2*time.Minute)))
				return
			}
			err := second(client.TryAcquire(t.Context(), "job"))
			mustBeOnly(t, err, redlock.ErrNoQuorum)
			mustMention(t, err, "minimum hold")
			time.Sleep(30 * time.Second)
			m.mustHaveHolders(t, "job", 1)
			time.Sleep(30 * time.Second)
			m.mustHaveHolders(t, "job", 0)
		})
	}
}

func TestAcquireAllPlacesNoHoldWhileItWaits(t *testing.T) {
	for _, dies := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			m := newStallingMasters()
			rival := take(t, m.client(t, false), "other", redlock.WithTTL(time.Hour))
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			result := make(chan error, 1)
			go func() { result <- callsWithHold["AcquireAll"](ctx, m.client(t, true, redlock.WithMinHold(longHold))) }()
			time.Sleep(time.Minute)
			if dies {
				m.set(fake.Trip{There: clock.Forever})
				time.Sleep(redlock.DefaultTTL + time.Second)
				m.mustHaveHolders(t, "job", 0)
				mustBe(t, <-result, redlock.ErrExpired)
				return
			}
			drop(t, rival)
			must(t, <-result)
			time.Sleep(longHold - 2*time.Minute)
			m.mustHaveHolders(t, "job", 1)
		})
	}
}

func TestLeaseThatIsNotExtendedLastsAsLongAsTheHold(t *testing.T) {
	m, l := lockInMemory(t, redlock.WithTTL(time.Second), redlock.WithMinHold(time.Hour))
	m.clock.Advance(59 * time.Minute)
	must(t, l.Context().Err())
	mustEqual(t, "extensions", len(m.requests(transport.OpExtend)), 1)
	m.clock.Advance(time.Minute)
	mustBe(t, l.Err(), redlock.ErrExpired)
}

func TestExtendAddsTheHoldIfTheCallerExtendsLessOftenThanItsTTL(t *testing.T) {
	m, l := lockInMemory(t, redlock.WithTTL(time.Second), redlock.WithMinHold(time.Hour))
	for range 4 {
		m.clock.Advance(50 * time.Minute)
		must(t, l.Extend(t.Context()))
	}
	m.clock.Advance(time.Second / 2)
	must(t, l.Extend(t.Context()))
	m.clock.Advance(59 * time.Minute)
	must(t, l.Err())
}

func TestExtendAddsOnlyTheTTLIfTheCallerExtendsInTime(t *testing.T) {
	m, l := lockInMemory(t, redlock.WithTTL(time.Minute), redlock.WithMinHold(5*time.Minute))
	for range 12 {
		m.clock.Advance(time.Minute / 2)
		must(t, l.Extend(t.Context()))
	}
	m.clock.Advance(time.Minute)
	mustBe(t, l.Err(), redlock.ErrExpired)
}

func TestHoldIsPlacedEvenIfTheTTLIsShorterThanTheRoundTrips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newStallingMasters()
		m.set(fake.Trip{There: 40 * time.Millisecond, Back: 40 * time.Millisecond})
		must(t, second(m.client(t, true, redlock.WithTTL(100*time.Millisecond), redlock.WithMinHold(longHold)).TryAcquire(t.Context(), "job")))
	})
}

func TestHoldWithinTheTTLNeedsOneRoundTrip(t *testing.T) {
	m, _ := lockInMemory(t, redlock.WithMinHold(redlock.DefaultTTL))
	mustEqual(t, "requests", len(m.requests()), 1)
}

// The set is larger than the calls that overlap, and than the releases that usually wait for a master.
func TestLocksSurviveTheOutageThatOneLockSurvives(t *testing.T) {
	var names []string
	for i := range 1500 {
		names = append(names, fmt.Sprint(i))
	}
	synctest.Test(t, func(t *testing.T) {
		m := newStallingMasters()
		set := takeAll(t, t.Context(), m.client(t, true), names...)
		time.Sleep(5 * time.Second)
		m.loseFor(2500 * time.Millisecond)
		if err := set.Extend(t.Context()); err != nil {
			t.Fatalf("%.300v", err)
		}

		start := time.Now()
		m.loseFor(2500 * time.Millisecond)
		mustBe(t, set.Release(t.Context()), redlock.ErrNoQuorum)
		if took := time.Since(start); took > time.Second {
			t.Errorf("the release took %v, more than two master timeouts", took)
		}
		time.Sleep(4 * time.Second)
		if _, err := m.client(t, false).AcquireAll(t.Context(), names, redlock.WithMaxWait(0)); err != nil {
			t.Errorf("%.300v", err)
		}
	})
}
