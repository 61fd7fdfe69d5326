package redlock_test

import (
	"context"
	"errors"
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
				mustRelease(t, mustAcquire(t, client, "job", redlock.WithMaxWait(2*time.Minute)))
				return
			}
			err := second(client.TryAcquire(t.Context(), "job"))
			requireOnlyError(t, err, redlock.ErrNoQuorum)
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
			rival := mustAcquire(t, m.client(t, false), "other", redlock.WithTTL(time.Hour))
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
			mustRelease(t, rival)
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
		set := mustAcquireAll(t, t.Context(), m.client(t, true), names...)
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

// mustBeFreeAfter checks that another client gets the lock when d has passed, and not before.
func mustBeFreeAfter(t *testing.T, m *memoryMasters, name string, d time.Duration) {
	t.Helper()
	other := m.client(t)
	m.clock.Advance(d)
	mustFailToAcquire(t, other, name, redlock.ErrHeld)
	m.clock.Advance(time.Millisecond) // Redis keeps a key through its last millisecond
	mustRelease(t, mustTryAcquire(t, t.Context(), other, name))
}

func TestReleaseKeepsTheLockForItsMinimumHold(t *testing.T) {
	const hold = 3 * time.Second
	job := func(m *memoryMasters) func(context.Context, *redlock.Lock) error {
		return func(context.Context, *redlock.Lock) error { m.clock.Advance(time.Second); return nil }
	}
	for what, use := range map[string]func(m *memoryMasters, client *redlock.Client){
		"Release": func(m *memoryMasters, client *redlock.Client) {
			l := mustAcquire(t, client, "lock")
			m.clock.Advance(time.Second)
			mustRelease(t, l)
			mustBe(t, l.Release(t.Context()), redlock.ErrReleased)
		},
		"Do": func(m *memoryMasters, client *redlock.Client) { must(t, client.Do(t.Context(), "lock", job(m))) },
		"Do with a background release": func(m *memoryMasters, client *redlock.Client) {
			must(t, client.Do(t.Context(), "lock", job(m), redlock.WithBackgroundRelease()))
		},
		"AcquireAll": func(m *memoryMasters, client *redlock.Client) {
			ls := mustAcquireAll(t, t.Context(), client, "lock", "another lock")
			m.clock.Advance(time.Second)
			must(t, ls.Release(t.Context()))
		},
		"the last of two handles": func(m *memoryMasters, client *redlock.Client) {
			outer := mustAcquire(t, client, "lock", redlock.WithReentrant())
			inner, err := client.TryAcquire(outer.Context(), "lock", redlock.WithReentrant())
			must(t, err)
			mustRelease(t, outer)
			m.clock.Advance(time.Second)
			mustRelease(t, inner)
		},
		"after an extension": func(m *memoryMasters, client *redlock.Client) {
			l := mustAcquire(t, client, "lock", redlock.WithAutoExtend(redlock.NoLimit), redlock.WithTTL(time.Second))
			m.clock.Advance(time.Second)
			must(t, l.Extend(t.Context()))
			mustRelease(t, l)
		},
	} {
		t.Run(what, func(t *testing.T) {
			m := newMemoryMasters(5)
			use(m, m.client(t, redlock.WithMinHold(hold)))
			mustBeFreeAfter(t, m, "lock", hold-time.Second)
		})
	}
}

func TestReleaseDeletesTheKeyAfterTheMinimumHold(t *testing.T) {
	m, l := lockInMemory(t, redlock.WithMinHold(time.Second))
	m.clock.Advance(time.Second)
	mustRelease(t, l)
	m.mustHave(t, "lock", 0)
}

func TestMinimumHoldOutlastsAHolderThatIsGone(t *testing.T) {
	m := newMemoryMasters(5)
	mustAcquire(t, m.client(t), "lock", redlock.WithTTL(time.Second), redlock.WithMinHold(3*time.Second)) // and never released
	mustBeFreeAfter(t, m, "lock", 3*time.Second)
}

// Any request of the holder may reach a master after the release, and more than once.
func TestLateRequestChangesNoMinimumHold(t *testing.T) {
	m, l := lockInMemory(t, redlock.WithMinHold(3*time.Second))
	m.put("lock", "", 0) // calls for a repair
	m.clock.Advance(time.Second)
	must(t, l.Extend(t.Context()))
	eventually(t, "the key is repaired", func() bool { return m.held("lock") == 5 })
	mustRelease(t, l)
	late := m.requests()
	m.clock.Advance(time.Second)
	for _, r := range late {
		m.deliver(r, 0, 1, 2, 3, 4)
	}
	if ops := len(m.requests(transport.OpAcquire, transport.OpExtend, transport.OpRepair, transport.OpRelease)); ops != 4 {
		t.Errorf("%d requests were late, want one of each kind", ops)
	}
	mustBeFreeAfter(t, m, "lock", time.Second)
}

func TestMinimumHoldReachesAMasterThatMissedTheRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(3)
		client := m.client(t, redlock.WithMinHold(4*time.Second))
		l := mustAcquire(t, client, "lock")
		m.setFault(failOn(errRequestLost, 2))
		mustRelease(t, l)
		m.setFault(nil)
		m.passUntil(t, "the release is repeated", 10*time.Millisecond, func() bool { return m.releasesOn(2, "lock") == 2 })
		mustBeFreeAfter(t, m, "lock", 4*time.Second-m.clock.Now().Boot)
		m.mustHave(t, "lock", 0)
	})
}

// The wall clock of the holder may be set while the job runs.
func TestClockStepChangesNoMinimumHold(t *testing.T) {
	for _, step := range []time.Duration{2 * time.Second, -time.Hour} {
		m, l := lockInMemory(t, redlock.WithMinHold(3*time.Second))
		m.clock.Advance(time.Second)
		m.clock.StepWall(step)
		mustRelease(t, l)
		mustBeFreeAfter(t, m, "lock", 2*time.Second)
	}
}

func TestAcquireAllKeepsNoMinimumHoldIfItFails(t *testing.T) {
	m := newMemoryMasters(3)
	m.put("b", "rival", 0, 1, 2)
	_, err := m.client(t).AcquireAll(t.Context(), []string{"a", "b"}, redlock.WithMinHold(time.Second), redlock.WithMaxWait(0))
	requireOnlyError(t, err, redlock.ErrHeld)
	m.mustHave(t, "a", 0)
}

func TestErrorNamesTheOwnerOfAMinimumHold(t *testing.T) {
	m := newMemoryMasters(3)
	client := m.client(t, redlock.WithMinHold(time.Second), redlock.WithOwner("web-3"))
	mustRelease(t, mustAcquire(t, client, "lock"))
	_, err := client.TryAcquire(t.Context(), "lock")
	var q *redlock.QuorumError
	if !errors.As(err, &q) || q.Owner != "web-3 (minimum hold)" {
		t.Errorf("the error does not name the owner: %v", err)
	}
}

func TestMinimumHoldReachesTheMastersThatARivalHad(t *testing.T) {
	m := newMemoryMasters(5)
	m.put("lock", "rival", 0, 1)
	l := mustAcquire(t, m.client(t), "lock", redlock.WithMinHold(time.Minute))
	m.put("lock", "", 0, 1)
	mustRelease(t, l)
	m.mustHave(t, "lock", 5)
}

func TestMinimumHoldLengthensNeitherLeaseNorLimit(t *testing.T) {
	const hold = 10 * time.Minute
	m, l := lockInMemory(t, redlock.WithMinHold(hold), redlock.WithAutoExtend(time.Minute))
	mustEqual(t, "the lease", l.Remaining(), lease)
	m.clock.Advance(time.Minute - time.Second)
	must(t, l.Err())
	m.clock.Advance(time.Second)
	mustBe(t, l.Err(), redlock.ErrExpired)
	mustBeFreeAfter(t, m, "lock", hold-time.Minute)
}

func TestLockOfACrashedHolderIsFreeAfterItsHoldAndItsLastLease(t *testing.T) {
	const ttl, hold = 5 * time.Second, 22 * time.Second
	for _, crash := range []time.Duration{0, 9 * time.Second, 21 * time.Second, 30 * time.Second} {
		m, l := lockInMemory(t, redlock.WithTTL(ttl), redlock.WithMinHold(hold))
		for m.clock.Now().Boot < crash {
			m.put("lock", "", int(m.clock.Now().Boot/time.Second)%5) // so that repairs must bring the hold too
			m.clock.Advance(3 * time.Second)
			must(t, l.Extend(t.Context()))
			m.mustHave(t, "lock", 5)
		}
		rest := max(hold-crash, ttl)
		for master := range m.masters {
			mustEqual(t, "life of the key", m.timeLeft(master, "lock"), rest)
		}
		mustBeFreeAfter(t, m, "lock", rest)
	}
}

func TestDefaultLeaseCoversTheHoldOfALockThatIsNotExtended(t *testing.T) {
	m, l := lockInMemory(t, redlock.WithMinHold(time.Hour))
	m.clock.Advance(time.Hour / 2)
	must(t, l.Err())
}

func TestReleaseFreesALockWhoseHoldIsCanceled(t *testing.T) {
	m, l := lockInMemory(t, redlock.WithMinHold(time.Hour))
	l.CancelMinHold()
	mustRelease(t, l)
	m.mustHave(t, "lock", 0)
}

func TestCancelMinHoldWorksOnlyOnTheLastHandle(t *testing.T) {
	for name, test := range map[string]struct {
		run  func(outer, inner *redlock.Lock)
		left time.Duration
	}{
		"one of two handles": {func(_, inner *redlock.Lock) { inner.CancelMinHold(); mustRelease(t, inner) }, time.Hour},
		"a released handle":  {func(_, inner *redlock.Lock) { mustRelease(t, inner); inner.CancelMinHold() }, time.Hour},
		"the last handle":    {func(outer, inner *redlock.Lock) { mustRelease(t, inner); outer.CancelMinHold() }, 0},
	} {
		m, client := clientInMemory(t, redlock.WithReentrant(), redlock.WithMinHold(time.Hour))
		outer := mustAcquire(t, client, "lock")
		sent := len(m.requests())
		test.run(outer, mustTryAcquire(t, outer.Context(), client, "lock"))
		mustEqual(t, name+": requests", len(m.requests()), sent)
		mustRelease(t, outer)
		mustEqual(t, name+": the hold", m.timeLeft(0, "lock"), test.left)
	}
}
