package schemes

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock"
)

func TestNaiveRedlockAsksMastersInTurn(t *testing.T) {
	s := newSetup(t, redlockNaive)
	var asked []int
	s.masters.before = func(master int, _ string) error {
		asked = append(asked, master)
		return nil
	}
	s.mustAcquire(s.newClient())
	if !slices.Equal(asked, []int{0, 1, 2, 3, 4}) {
		t.Errorf("it asked %v", asked)
	}
}

// Kleppmann, "Breaking Redlock with bad timings", 2nd example.
func TestNaiveRedlockAcceptsExpiredGrants(t *testing.T) {
	s := newSetup(t, redlockNaive)
	s.masters.before = onFirst(4, "SET", func() error {
		s.clock.Advance(expiry) // the client is paused
		return nil
	})
	one := s.mustAcquire(s.newClient())
	two := s.mustAcquire(s.newClient())
	if one.Remaining() <= 0 || two.Remaining() <= 0 {
		t.Errorf("want two holders: %v and %v are left", one.Remaining(), two.Remaining())
	}
}

// Kleppmann, "Using time to solve consensus": the wall clock may be set.
func TestNaiveRedlockReliesOnTheWallClock(t *testing.T) {
	s := newSetup(t, redlockNaive)
	own := newClock()
	h := s.mustAcquire(s.newClientWithClock(own))
	s.clock.Advance(ttl)
	own.Advance(ttl)
	if h.Remaining() != 0 {
		t.Errorf("%v are left of a lease that has ended", h.Remaining())
	}
	own.StepWall(-time.Hour)
	if h.Remaining() <= 0 {
		t.Error("a step back of the wall clock must bring the lease back")
	}
}

// "Distributed locks with Redis", "The Redlock Algorithm", step 5: unlock all, also those that seemed not to be locked.
func TestNaiveRedlockLeavesKeysAfterLostReplies(t *testing.T) {
	s := newSetup(t, redlockNaive)
	for _, i := range []int{0, 1} {
		s.masters.Do(t.Context(), i, "SET", lock, "another's")
	}
	s.masters.after = onFirst(2, "SET", func() error { return errLost })
	s.assertAcquireFails(s.newClient(), redlock.ErrHeld)
	for i, want := range []bool{true, true, true, false, false} {
		if has := s.masters.value(i) != ""; has != want {
			t.Errorf("master %d has the key: %v", i, has)
		}
	}
	s.clock.Advance(expiry)
	if left := s.masters.value(2); left != "" {
		t.Errorf("it has %q for longer than the lease", left)
	}
}

func TestNaiveRedlockReportsAMissingQuorum(t *testing.T) {
	s := newSetup(t, redlockNaive)
	s.masters.before = func(master int, _ string) error {
		if master > 1 {
			return errLost
		}
		return nil
	}
	_, err := s.newClient().Acquire(t.Context(), lock)
	if !errors.Is(err, redlock.ErrNoQuorum) || !errors.Is(err, errLost) {
		t.Errorf("the error is %v", err)
	}
	if s.masters.value(0) != "" || s.masters.value(1) != "" {
		t.Error("what was granted has not been given back")
	}
}

func TestNaiveRedlockSkipsASilentMaster(t *testing.T) {
	s := newSetup(t, redlockNaive)
	c := s.newClientWithEnv(func(env *chaos.Env) { env.Redis = silentFirst{s} })
	start := s.clock.Now()
	s.mustAcquire(c)
	if took := s.clock.Now().Since(start); took >= ttl/2 {
		t.Errorf("it took %v of a lease of %v", took, ttl)
	}
}

// silentFirst has a first master that does not reply.
type silentFirst struct{ *setup }

func (p silentFirst) Do(ctx context.Context, master int, command ...string) (string, bool, error) {
	if master > 0 {
		return p.masters.Do(ctx, master, command...)
	}
	for waited := time.Duration(0); ctx.Err() == nil && waited < replyTimeout; waited += time.Millisecond {
		p.clock.Advance(time.Millisecond)
	}
	return "", false, errLost
}
