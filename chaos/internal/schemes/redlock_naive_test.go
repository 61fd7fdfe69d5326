package schemes

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock"
)

// The naive Redlock client is flawed on purpose, and these tests check that it keeps
// its flaws. It has five masters, numbered 0 to 4, so a quorum is three.

func TestNaiveRedlockAsksMastersInTurn(t *testing.T) {
	s := newSetup(t, redlockNaive)
	var asked []int
	s.masters.before = func(master int, _ string) error {
		asked = append(asked, master)
		return nil
	}

	s.mustAcquire(s.newClient())

	assert.Equal(t, []int{0, 1, 2, 3, 4}, asked)
}

// This is the second example in Kleppmann's "Breaking Redlock with bad timings".
func TestNaiveRedlockAcceptsExpiredGrants(t *testing.T) {
	s := newSetup(t, redlockNaive)
	s.masters.before = onFirst(4, "SET", func() error {
		s.clock.Advance(expiry) // the client pauses before it asks the last master
		return nil
	})

	one := s.mustAcquire(s.newClient())
	two := s.mustAcquire(s.newClient())

	assert.Positive(t, one.Remaining(), "client 1 must still consider its lock valid")
	assert.Positive(t, two.Remaining())
}

// Kleppmann warns in "Using time to solve consensus" that a wall clock can jump.
func TestNaiveRedlockReliesOnTheWallClock(t *testing.T) {
	s := newSetup(t, redlockNaive)
	clientClock := newClock()
	hold := s.mustAcquire(s.newClientWithClock(clientClock))

	s.clock.Advance(ttl)
	clientClock.Advance(ttl)
	assert.Zero(t, hold.Remaining())

	clientClock.StepWall(-time.Hour)
	assert.Positive(t, hold.Remaining(), "a backward jump must revive the expired lease")
}

// Step 5 of "The Redlock Algorithm" says to unlock all masters, even those that seemed not to grant
// the lock. The naive client does not.
func TestNaiveRedlockLeavesKeysAfterLostReplies(t *testing.T) {
	s := newSetup(t, redlockNaive)
	s.occupy(0, 1)
	s.masters.loseFirstReply(2, "SET")

	// The client sees only the grants of masters 3 and 4, so it fails and releases those two.
	s.assertAcquireFails(s.newClient(), redlock.ErrHeld)

	assert.Equal(t, "rival", s.masters.value(0))
	assert.Equal(t, "rival", s.masters.value(1))
	assert.NotEmpty(t, s.masters.value(2), "the key whose reply was lost must be orphaned")
	assert.Empty(t, s.masters.value(3))
	assert.Empty(t, s.masters.value(4))

	s.clock.Advance(expiry)
	assert.Empty(t, s.masters.value(2), "the orphaned key must expire")
}

func TestNaiveRedlockReportsAMissingQuorum(t *testing.T) {
	s := newSetup(t, redlockNaive)
	s.masters.before = func(master int, _ string) error {
		if master > 1 { // leaves only masters 0 and 1 reachable
			return errLost
		}
		return nil
	}

	_, err := s.newClient().Acquire(t.Context(), lock)

	assert.ErrorIs(t, err, redlock.ErrNoQuorum)
	assert.ErrorIs(t, err, errLost)
	assert.Empty(t, s.masters.value(0), "the failed attempt must release its grants")
	assert.Empty(t, s.masters.value(1), "the failed attempt must release its grants")
}

func TestNaiveRedlockSkipsASilentMaster(t *testing.T) {
	s := newSetup(t, redlockNaive)
	c := s.newClientWithEnv(func(env *chaos.Env) { env.Redis = silentFirst{s} })
	start := s.clock.Now()

	s.mustAcquire(c)

	assert.Less(t, s.clock.Now().Since(start), replyTimeout, "the client must give up before the connection does")
}

// silentFirst wraps the masters so that the first one never replies. A command to that master
// advances the clock until the client gives up, or the connection times out after replyTimeout.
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
