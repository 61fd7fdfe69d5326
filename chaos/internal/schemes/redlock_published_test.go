package schemes

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/workload"
	"github.com/quorumlock/quorumlock/redlock"
)

// publishedValidity is the TTL of 10 s, minus 1% and 2 ms for clock drift.
const publishedValidity = ttl - 102*time.Millisecond

// newSlowClient returns a client for which delay passes before it receives the last reply to an attempt.
func (s *setup) newSlowClient(delay time.Duration) chaos.Locker {
	return s.newClientWithEnv(func(env *chaos.Env) {
		env.Redis = &workload.Breakpoints{RawRedis: s.masters, Masters: 5, Pass: func(chaos.Point) { s.clock.Advance(delay) }}
	})
}

func TestPublishedRedlockNeedsAMajority(t *testing.T) {
	twoTaken, threeTaken := newSetup(t, redlockPublished), newSetup(t, redlockPublished)
	twoTaken.occupy(0, 1)
	threeTaken.occupy(0, 1, 2)

	twoTaken.mustAcquire(twoTaken.newClient())
	threeTaken.assertAcquireFails(threeTaken.newClient(), redlock.ErrHeld)
}

func TestPublishedRedlockRefusesALateGrant(t *testing.T) {
	s := newSetup(t, redlockPublished)

	s.assertAcquireFails(s.newSlowClient(publishedValidity), redlock.ErrExpired)

	assert.Empty(t, s.masters.value(0), "the late grant must be released")
}

func TestPublishedRedlockSubtractsTheElapsedTimeAndTheDrift(t *testing.T) {
	s := newSetup(t, redlockPublished)

	hold := s.mustAcquire(s.newSlowClient(time.Second))

	assert.Equal(t, publishedValidity-time.Second, hold.Remaining())
}

func TestPublishedRedlockEndsAnExtendedLeaseInTime(t *testing.T) {
	s := newSetup(t, redlockPublished)
	hold := s.mustAcquire(s.newClient()).(*publishedHold)
	s.clock.Advance(time.Second)
	require.NoError(t, hold.Extend(t.Context()))

	s.clock.Advance(publishedValidity - time.Millisecond)
	assert.NoError(t, hold.Context().Err())

	s.clock.Advance(time.Millisecond)
	assert.Error(t, hold.Context().Err())
	assert.ErrorIs(t, hold.Extend(t.Context()), redlock.ErrExpired, "the keys still exist, but the lease has expired")
}

func TestPublishedRedlockCountsAnExtendedLeaseFromTheRequest(t *testing.T) {
	s := newSetup(t, redlockPublished)
	hold := s.mustAcquire(s.newClient())
	s.masters.after = onFirst(0, "extend", func() error {
		s.clock.Advance(time.Second)
		return nil
	})

	require.NoError(t, hold.Extend(t.Context()))

	assert.Equal(t, publishedValidity-time.Second, hold.Remaining())
}

func TestPublishedRedlockReleasesOnAllMastersAfterAFailure(t *testing.T) {
	s := newSetup(t, redlockPublished)
	s.occupy(0, 1)
	s.masters.loseFirstReply(2, "SET")

	s.assertAcquireFails(s.newClient(), redlock.ErrHeld)

	for master, want := range []string{"rival", "rival", "", "", ""} {
		assert.Equal(t, want, s.masters.value(master), "master %d", master)
	}
}
