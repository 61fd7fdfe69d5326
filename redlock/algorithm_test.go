package redlock_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// These tests follow the steps of the published Redlock algorithm ("Distributed locks with Redis").
// They run the real client against in-memory masters on a virtual clock, so they do not need Redis.

// The unique value. Each attempt stores its own random value in the lock's key, so that a release
// can tell that key from the key of any other attempt.

// Another client holds the lock during the first 50 attempts.
func TestAcquireUsesANewValueForEachAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(5)
		m.put("lock", "rival", 0, 1, 2)
		m.before = func(request) {
			if len(m.requests(transport.OpAcquire)) == 51 {
				m.put("lock", "", 0, 1, 2)
			}
		}
		acquired := acquireAsync(bounded(t), m.client(t).Acquire, "lock")
		m.passUntil(t, "Acquire returns", redlock.DefaultRetryMax, func() bool { return len(acquired) > 0 })
		awaitGrant(t, acquired)
		var values []string
		for _, r := range m.requests(transport.OpAcquire) {
			values = append(values, r.Value)
			if len(r.Value) < 20 {
				t.Errorf("value %q is short", r.Value)
			}
		}
		if slices.Sort(values); len(slices.Compact(values)) != 51 {
			t.Errorf("%d different values in 51 attempts", len(slices.Compact(values)))
		}
	})
}

// The majority. A lock needs more than half of the masters. Any two majorities share a master, so
// two clients cannot both have one.

// Any two of the five masters may be down.
func TestAcquireNeedsOnlyAMajority(t *testing.T) {
	for a := range 5 {
		for b := range a {
			m := newMemoryMasters(5)
			m.fault = failOn(errRequestLost, a, b)
			if _, err := m.client(t).TryAcquire(t.Context(), "lock"); err != nil {
				t.Errorf("without masters %d and %d: %v", a, b, err)
			}
		}
	}
}

// Acquiring, extending and releasing succeed with exactly a quorum, and fail with one master fewer.
func TestEveryCallNeedsAQuorum(t *testing.T) {
	for _, test := range []struct{ masters, quorum int }{{1, 1}, {3, 2}, {3, 3}, {26, 14}} {
		m := newMemoryMasters(test.masters)
		client := m.client(t, redlock.WithQuorum(test.quorum))
		lost := []int{test.masters - 1}
		for i := range test.masters - test.quorum {
			lost = append(lost, i)
		}
		m.fault = failOn(errRequestLost, lost[1:]...)
		acquireExtendRelease(t, client, "lock")
		l := mustAcquire(t, client, "lock")
		m.clock.Advance(time.Second)
		m.setFault(failOn(errRequestLost, lost...)) // one more master fails
		for _, err := range []error{l.Extend(t.Context()), second(client.TryAcquire(t.Context(), "another lock")), l.Release(t.Context())} {
			requireOnlyError(t, err, redlock.ErrNoQuorum)
		}
	}
}

// The elapsed time. A key starts to expire before the client receives the reply, so the client
// subtracts the duration of the attempt from the lease. If nothing is left, the attempt fails.

func TestTryAcquireRefusesGrantsThatCameTooLate(t *testing.T) {
	for _, test := range []struct {
		op       transport.Op
		took     time.Duration
		ok       bool
		counter  string // the first master's counter; late forces a round that confirms the token
		confirms int    // expected number of such rounds
	}{
		{transport.OpAcquire, 0, true, "", 0},
		{transport.OpAcquire, lease - 1, true, "", 0},
		{transport.OpAcquire, lease, false, "", 0},
		{transport.OpAcquire, lease, false, late, 0},
		{transport.OpAcquire, time.Hour, false, "", 0},
		{transport.OpAcquire, -time.Hour, true, "", 0}, // the wall clock is set back during the attempt
		{transport.OpConfirm, lease - 1, true, late, 1},
		{transport.OpConfirm, lease, false, late, 1},
	} {
		m := newMemoryMasters(5)
		m.put("{lock}:fence", test.counter, 0)
		m.after = func(r request) {
			if r.Op == test.op {
				m.clock.Advance(test.took)
				m.clock.StepWall(min(test.took, 0))
			}
		}
		l, err := m.client(t).TryAcquire(t.Context(), "lock")
		if n := len(m.requests(transport.OpConfirm)); n != test.confirms {
			t.Errorf("%v took %v: %d confirmations, want %d", test.op, test.took, n, test.confirms)
		}
		if test.ok {
			must(t, err)
			if left := l.Remaining(); left != lease-max(test.took, 0) {
				t.Errorf("%v took %v, and %v are left", test.op, test.took, left)
			}
			continue
		}
		mustBe(t, err, redlock.ErrExpired)
		if released := m.requests(transport.OpRelease); len(released) != 1 || len(released[0].Masters) != 5 || m.held("lock") != 0 {
			t.Errorf("%v took %v: released %+v, %d masters have the key", test.op, test.took, released, m.held("lock"))
		}
	}
}

// Time spent on earlier, failed attempts does not shorten the lease.
func TestAcquireCountsTheLeaseFromItsLastAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(5)
		m.put("lock", "rival", 0, 1, 2)
		var attempts []clock.Reading
		m.after = func(r request) {
			if r.Op == transport.OpAcquire {
				attempts = append(attempts, m.clock.Now())
				m.clock.Advance(3 * time.Second)
			}
			if len(attempts) == 8 {
				m.put("lock", "", 0, 1, 2)
			}
		}
		acquired := acquireAsync(bounded(t), m.client(t).Acquire, "lock")
		m.passUntil(t, "Acquire returns", redlock.DefaultRetryMax, func() bool { return len(acquired) > 0 })
		if until, want := awaitGrant(t, acquired).Until(), attempts[len(attempts)-1].Wall.Add(lease); !until.Equal(want) {
			t.Errorf("the lease ends at %v, want %v", until, want)
		}
	})
}

// The drift. The masters' clocks may run faster than the client's, so the client also subtracts a
// fraction of the TTL from the lease.

func TestLeaseIsTheTTLMinusElapsedTimeAndDrift(t *testing.T) {
	const ms = time.Millisecond
	for _, test := range []struct {
		option        redlock.Option
		elapsed, want time.Duration
	}{
		{redlock.WithTTL(10 * time.Second), 0, 9898 * ms}, // the default drift is 1 % plus 2 ms
		{redlock.WithTTL(time.Second), 30 * ms, 958 * ms},
		{redlock.WithDriftFactor(0.25), 30 * ms, 7468 * ms}, // the default TTL is 10 s
	} {
		m, client := clientInMemory(t, test.option)
		m.after = func(request) { m.clock.Advance(test.elapsed) }
		l := mustAcquire(t, client, "lock")
		mustEqual(t, "the first lease", l.Remaining(), test.want)
		m.clock.Advance(100 * ms)
		must(t, l.Extend(t.Context()))
		mustEqual(t, "the extended lease", l.Remaining(), test.want)
		mustEqual(t, "the time until it expires", l.Until().Sub(m.now()), test.want)
	}
}

// In the worst case, chrony slows the client's clock by 1/12 and speeds up the masters' clocks by
// the same amount. If the factor is too small, two clients consider the lock valid.
func TestDriftFactorMustCoverTheSlewOfBothClocks(t *testing.T) {
	for factor, enough := range map[float64]bool{0.08: false, 0.15: false, 0.16: true} {
		m := newMemoryMasters(5)
		slow := clock.NewSkewed(m.clock)
		slow.SetRate(11.0 / 13)
		l := mustAcquire(t, m.client(t, redlock.WithClock(slow), redlock.WithDriftFactor(factor)), "lock")
		m.clock.Advance(redlock.DefaultTTL + time.Millisecond)
		mustTryAcquire(t, t.Context(), m.client(t), "lock")
		if ended := l.Err() != nil; ended != enough {
			t.Errorf("factor %v: the lease has ended before the next grant: %v", factor, ended)
		}
	}
}

// The rollback. A failed attempt deletes the keys that it set, so that other clients do not have to
// wait for them to expire.

// The attempt fails after 2 ms, and deleting its two keys takes another millisecond.
func TestFailedTryAcquireWaitsForItsRollback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(5)
		m.put("lock", "rival", 2, 3, 4)
		const ms = time.Millisecond
		m.delays = []time.Duration{ms, ms, 2 * ms, 2 * ms, 2 * ms}
		acquired := acquireAsync(bounded(t), m.client(t).TryAcquire, "lock")
		m.passUntil(t, "TryAcquire returns", ms/10, func() bool { return len(acquired) > 0 })
		mustBe(t, (<-acquired).err, redlock.ErrHeld)
		if values := m.get("lock"); !slices.Equal(values, []string{"", "", "rival", "rival", "rival"}) || m.clock.Now().Boot < 3*ms {
			t.Errorf("after %v, the masters have %q", m.clock.Now().Boot, values)
		}
	})
}

// A master may have set the key even though its reply was lost.
func TestFailedTryAcquireRollsBackOnMastersThatDidNotReply(t *testing.T) {
	m, client := clientInMemory(t)
	m.fault = onlyForOp(transport.OpAcquire, failOn(errReplyLost, 2, 3, 4))
	mustFailToAcquire(t, client, "lock", redlock.ErrNoQuorum)
	m.mustHave(t, "lock", 0)
}

// The release. A master deletes the key only if it still contains the holder's value. If the holder
// crashes instead, the key expires.

func TestReleaseKeepsAnotherClientsKey(t *testing.T) {
	for rivals := 1; rivals <= 5; rivals++ {
		m, l := lockInMemory(t)
		want := make([]string, 5)
		for i := range rivals {
			m.put("lock", "rival", i)
			want[i] = "rival"
		}
		if err := l.Release(t.Context()); rivals >= 3 {
			mustBe(t, err, redlock.ErrLost)
		} else {
			must(t, err)
		}
		if values := m.get("lock"); !slices.Equal(values, want) {
			t.Errorf("the masters have %q, want %q", values, want)
		}
	}
}

// The network may delay or duplicate a release.
func TestLateReleaseKeepsTheNextHoldersKey(t *testing.T) {
	m, client := clientInMemory(t)
	l := mustAcquire(t, client, "lock")
	m.fault = failOn(errReplyLost, 0, 1, 2)
	requireOnlyError(t, l.Release(t.Context()), redlock.ErrNoQuorum)
	m.setFault(nil)
	next := mustAcquire(t, m.client(t), "lock")
	mustRelease(t, l) // succeeds, because the first release did free the lock
	m.deliver(m.requests(transport.OpRelease)[0], 0, 1, 2, 3, 4)
	if held := m.held("lock"); held != 5 || next.Err() != nil {
		t.Errorf("%d masters have the next holder's key, %v", held, next.Err())
	}
	requireOnlyError(t, l.Release(t.Context()), redlock.ErrReleased)
}

func TestAcquireSucceedsOneTTLAfterTheHolderIsGone(t *testing.T) {
	m := newMemoryMasters(5)
	mustAcquire(t, m.client(t), "lock") // the holder never releases it
	other := m.client(t)
	m.clock.Advance(redlock.DefaultTTL)
	mustFailToAcquire(t, other, "lock", redlock.ErrHeld)
	m.clock.Advance(time.Millisecond) // Redis keeps a key through its last millisecond
	mustAcquire(t, other, "lock")
}
