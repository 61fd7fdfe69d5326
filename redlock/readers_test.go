package redlock_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// Readers that start together must get the same token, whichever of them reaches a master first.
func TestReaderProposesTheCurrentSecondAsItsToken(t *testing.T) {
	m, client := clientInMemory(t, redlock.WithShared())
	mustAcquire(t, client, "another lock") // the client learns the masters' time
	m.clock.Advance(1300 * time.Millisecond)

	mustAcquire(t, client, "lock")

	assert.Equal(t, epoch.Add(time.Second).UnixMicro(), m.last(transport.OpAcquire).Token)
}

// mastersWithSplitReaders returns five masters that each list a reader with a different token for an hour.
// They all admit a new reader, but no quorum can confirm its token.
func mastersWithSplitReaders() *memoryMasters {
	m := newMemoryMasters(5)
	for master := range m.masters {
		m.deliver(request{
			Op: transport.OpAcquire, Shared: true, Name: "lock",
			Value: goneHolder, Token: epoch.UnixMicro() + int64(master), TTL: time.Hour,
		}, master)
	}
	return m
}

func TestTryAcquireBacksOffAndGivesUpIfTheReadersTokensKeepDiffering(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := mastersWithSplitReaders()
		client := m.client(t, redlock.WithShared(), withSeed())

		took, err := m.timeTryAcquire(t, client)

		requireOnlyError(t, err, redlock.ErrHeld)
		assert.Len(t, m.requests(transport.OpAcquire), 8, "the limit of attempts")
		assert.Greater(t, took, 300*time.Millisecond)
	})
}

// handovers returns the requests, other than releases, that have asked the masters to wake a waiter.
func (m *memoryMasters) handovers() []request {
	return slices.DeleteFunc(m.requests(transport.OpLeave), func(r request) bool { return !r.Wake })
}

// waitAsReader lets a reader with a TTL of 5 s wait for 15 s, in vain. It returns the seconds in which the
// reader made an attempt, with and without a writer's ticket.
func (m *memoryMasters) waitAsReader(t *testing.T) (withPriority, without []int) {
	client := m.clientWithSubscriptions(t)
	defer client.Close()
	m.before = func(r request) {
		second := int(m.clock.Now().Boot / time.Second)
		switch {
		case r.Op != transport.OpAcquire:
		case r.Ticket == "" || transport.Reads(r.Ticket):
			without = append(without, second)
		default:
			withPriority = append(withPriority, second)
		}
	}

	err := m.advanceDuringCall(t, 10*time.Millisecond, func() error {
		return errorOf(client.Acquire(t.Context(), "lock",
			redlock.WithShared(), redlock.WithTTL(5*time.Second), redlock.WithMaxWait(15*time.Second), withSeed()))
	})

	require.Error(t, err)
	return withPriority, without
}

// Priority keeps all new readers out, so a reader takes it only once, and gives it up with its first
// attempt after one TTL. Apart from that, a reader that is locked out retries at most every two seconds.
func TestLockedOutReaderTakesPriorityForOneTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := mastersWithSplitReaders()

		withPriority, without := m.waitAsReader(t)

		assert.Equal(t, []int{0, 0, 0, 0, 0, 11, 15}, without, "one on arrival, four in line, and two after the priority")
		assert.Equal(t, []int{3, 5, 6}, withPriority)
		assert.Len(t, m.handovers(), 2, "at the end of the priority, and of the wait")
		assert.False(t, m.last(transport.OpRelease).Wake, "a waiting reader's rollback would wake the reader itself")
	})
}

// The reader gets its ticket behind a writer. After that, only an outage keeps it out.
func TestReaderTakesNoPriorityUnlessOtherReadersKeepItOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := lockInMemory(t, redlock.WithTTL(time.Second))
		m.clock.AfterFunc(time.Second/2, func() { m.setFault(failOn(errRequestLost, 0, 1, 2)) })

		withPriority, without := m.waitAsReader(t)

		assert.Greater(t, len(without), 10)
		assert.Empty(t, withPriority)
	})
}

// The first reader passes its ticket to the second, whose attempt fails. The lock may be free by then, and
// no other client would wake the next waiter.
func TestReaderThatFailsWithAnotherReadersTicketAsksForAHandover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, writer := lockInMemory(t)
		client := m.clientWithSubscriptions(t)
		defer client.Close()
		for _, owner := range []string{"first", "second"} {
			acquireAsync(t.Context(), client.Acquire, "lock", redlock.WithShared(), redlock.WithOwner(owner))
			m.advanceInSteps(t, time.Second)
		}
		m.setFault(func(_ int, r request) error {
			if strings.HasSuffix(r.Value, "second") {
				return wrongType
			}
			return nil
		})

		mustRelease(t, writer)
		synctest.Wait()

		assert.Len(t, m.handovers(), 1)
	})
}

// The counters split the masters two to two to one, so the reader has to confirm its token.
func TestReaderRepairsAMasterThatDidNotConfirmItsToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t, redlock.WithShared())
		m.put(transport.CounterKey("lock"), fmt.Sprint(epoch.UnixMicro()+10), 0, 1)
		m.put(transport.CounterKey("lock"), fmt.Sprint(epoch.UnixMicro()+20), 2, 3)
		m.before = beforeOp(transport.OpConfirm, func() { m.deleteKey("lock", 4) })

		mustAcquire(t, client, "lock")
		m.advanceInSteps(t, time.Second)

		require.NotEmpty(t, m.requests(transport.OpConfirm))
		m.assertKeyCount(t, "lock", 5)
	})
}

// Master 0 is closed, because its counter has passed the token and no "+" marks its list as open.
func TestExtendSkipsTokensForAMasterThatIsClosedToReaders(t *testing.T) {
	m, l := lockInMemory(t, redlock.WithShared())
	m.clock.Advance(3 * time.Second)
	m.put("lock", strings.ReplaceAll(m.get("lock")[0], "+", ""), 0)
	m.put(transport.CounterKey("lock"), fmt.Sprint(l.Token()+5), 0)

	require.NoError(t, l.Extend(t.Context()))

	require.Len(t, m.requests(transport.OpSkip), 1)
	reopening := m.last(transport.OpRepair)
	assert.Equal(t, []int{0}, reopening.Masters)
	assert.Equal(t, m.now().UnixMicro(), reopening.SkipBound())
}

// No quorum agrees. A token may be a little ahead of the time, but the fifth comes from a wrong clock.
func TestReaderConfirmsTheLargestPlausibleToken(t *testing.T) {
	m, client := clientInMemory(t, redlock.WithShared())
	for master, ahead := range []int64{10, 20, 30, 40, time.Hour.Microseconds()} {
		m.put(transport.CounterKey("lock"), fmt.Sprint(epoch.UnixMicro()+ahead), master)
	}

	assert.Equal(t, epoch.UnixMicro()+41, mustAcquire(t, client, "lock").Token())
}
