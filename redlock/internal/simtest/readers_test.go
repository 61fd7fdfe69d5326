package simtest

import (
	"bytes"
	"context"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/random"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// Readers that hold a lock together share one token, and a new reader needs a quorum of masters
// that agree on it. A waiting writer has priority, which means that the masters admit no new
// readers.
//
// Each test runs in a situation, a simulated cluster in virtual time. By default, its clients have
// a TTL of 10 s (usualTTL) and a master timeout of 100 ms (usualTimeout). assertServed starts a
// caller that acquires the lock in a loop, and fails the test if any call waits longer than
// maxWait.

// The readers overlap all the time. Each client waits for at most a few turns of the writers.
func TestWaitersTakeTurnsToReadAndWrite(t *testing.T) {
	onFourToSixMasters(t, seeds(1), func(s *situation) {
		w := workload{situation: s}
		clientCount := random.OneOf(s, 1, 3, 13) // with 13, each caller has its own client
		clients := s.clientsOfAQuorum(clientCount, ms)
		readers, writers := random.OneOf(s, 1, 10), random.OneOf(s, 0, 1, 2, 3)

		for i := range readers + writers {
			k := plan.Reader
			if i < writers {
				k = plan.Writer
			}
			w.assertServed(clients[i%len(clients)], loop{
				kind:    k,
				until:   600 * ms,
				hold:    random.OneOf(s, 5*ms, 20*ms),
				maxWait: 500 * ms,
			})
		}
		w.callers.Wait()

		if writers == 0 {
			assert.LessOrEqual(s, w.attempts.Load(), w.grants.Load(), "readers alone need one attempt per grant")
		}
	})
}

// Readers and writers ask at the same moment, and all may fail. A waiter that has seen the readers
// on a quorum must not keep sleeping while the lock is free. Six masters make this more likely,
// because three of them block every quorum without forming one.
func TestWaiterWakesIfAllReadersThatItSawHaveFailed(t *testing.T) {
	const writers, readers = 3, 10
	onMasters(t, []int{6, 6, 5, 4}, seeds(2), func(s *situation) {
		clients := s.clientsOfAQuorum(random.OneOf(s, 2, 3, 4), ms)

		var calls sync.WaitGroup
		for i := range writers + readers {
			k := plan.Reader
			if i < writers {
				k = plan.Writer
			}
			calls.Go(func() {
				ownEntry := redlock.WithOwner(strconv.Itoa(i))
				l := s.assertAcquires(clients[i%len(clients)], k, ownEntry, redlock.WithMaxWait(20*second))
				if l == nil {
					return
				}
				time.Sleep(ms)
				l.Release(s.ctx)
			})
		}

		// Each caller holds the lock for only 1 ms, so the bound is generous unless a waiter
		// oversleeps.
		s.assertWithin(500*ms, "the last call", calls.Wait)
	})
}

// No master can wake the writer, and it cannot simply outlast the readers.
func TestReadersDoNotStarveAWriterWithoutSubscriptions(t *testing.T) {
	const (
		writerArrives = 100 * ms
		writerWaits   = second
		readersStop   = writerArrives + writerWaits + 100*ms
	)
	onFiveMasters(t, seeds(1), func(s *situation) {
		s.breakSubscriptions()
		w, c := workload{situation: s}, s.nearClient()
		for _, other := range s.clientsOfAQuorum(5, nearTrip) {
			w.assertServed(other, loop{kind: plan.Reader, until: readersStop, hold: 50 * ms, maxWait: 2 * second})
		}

		time.Sleep(writerArrives)
		w.assertServed(c, loop{kind: plan.Writer, hold: ms, maxWait: writerWaits})
		w.callers.Wait()
	})
}

// The readers never wait, so their attempts keep overlapping while the writer has priority.
func TestOverlappingReadersOfOneClientDoNotStarveAWriter(t *testing.T) {
	const callers, hold = 8, 20 * ms
	onFiveMasters(t, seeds(2), func(s *situation) {
		readers, c := s.clientWithin(4*ms), s.nearClient()
		reading, stop := context.WithTimeout(s.ctx, second)
		var calls sync.WaitGroup
		defer calls.Wait()
		defer stop()
		for range callers {
			calls.Go(func() {
				for reading.Err() == nil {
					s.readIfAdmitted(readers, hold)
				}
			})
		}
		time.Sleep(2 * hold)

		// The readers would go on for a second, but the writer waits only for the current ones.
		s.assertWithin(hold+usualTimeout, "Acquire", func() { s.mustAcquire(c, plan.Writer) })
	})
}

// pastDeadWriter is how soon a reader must get in after the writer ahead of it has died.
const pastDeadWriter = 2100 * ms

// The first reader never releases the lock, so the writer never gets it. The late reader could
// share the lock at once, but must stay behind the writer until the writer leaves.
func TestWriterHasPriorityOnlyWhileItWaits(t *testing.T) {
	const writerLeaves = 6 * usualTTL // so the priority must last for many leases
	onThreeToSixMasters(t, seeds(2), func(s *situation) {
		clients := s.clientsOfAQuorum(3, nearTrip, redlock.WithAutoExtend(redlock.NoLimit))
		firstReader, waitingWriter, lateReader := clients[0], clients[1], clients[2]
		s.mustAcquire(firstReader, plan.Reader)
		ctx, giveUp := context.WithCancel(s.ctx)
		defer giveUp()
		go waitingWriter.Acquire(ctx, "lock")

		// The writer either gives up or is partitioned.
		leave, bound := giveUp, 20*ms
		if s.Percent(50) {
			leave = func() { waitingWriter.BreakLinks(world.Partition) }
			bound = pastDeadWriter
		}
		time.AfterFunc(writerLeaves-s.Now(), leave)

		time.Sleep(second) // for the writer to join the queue
		s.mustAcquire(lateReader, plan.Reader, redlock.WithMaxWait(2*writerLeaves))

		assert.GreaterOrEqual(s, s.Now(), writerLeaves, "the reader overtook the waiting writer")
		assert.LessOrEqual(s, s.Now()-writerLeaves, bound, "the reader's delay after the writer left")
	})
}

// A reader holds the lock throughout, and five waiters join the queue in the order of the table.
func TestReaderPassesADeadWriterButNotTheNextOne(t *testing.T) {
	const death = 5 * second
	// Later waiters give up sooner. Otherwise the last reader would get in when the live writer gave up.
	queue := []struct {
		kind     plan.Kind
		maxWait  time.Duration
		dies     bool
		wantLock bool
	}{
		{kind: plan.Writer, maxWait: 15 * second, dies: true},
		{kind: plan.Writer, maxWait: 14 * second, dies: true},
		{kind: plan.Reader, maxWait: 13 * second, wantLock: true}, // only dead writers are ahead of it
		{kind: plan.Writer, maxWait: 12 * second},                 // the holder keeps it out
		{kind: plan.Reader, maxWait: 11 * second},                 // the live writer keeps it out
	}
	onFiveMasters(t, seeds(1), func(s *situation) {
		holder, clients := s.nearClient(), s.clientsWithin(len(queue), nearTrip)
		s.mustTryRead(holder, redlock.WithAutoExtend(redlock.NoLimit))

		var calls sync.WaitGroup
		for place, waiter := range queue {
			c := clients[place]
			if waiter.dies {
				time.AfterFunc(death-s.Now(), func() { c.BreakLinks(world.Partition) })
			}
			calls.Go(func() {
				_, err := c.Acquire(s.ctx, "lock", waiter.kind.Option(), redlock.WithMaxWait(waiter.maxWait))

				if !waiter.wantLock {
					assert.Error(s, err, "waiter %d got in %v after the writers died", place, s.Now()-death)
					return
				}
				assert.NoError(s, err, "waiter %d", place)
				assert.GreaterOrEqual(s, s.Now(), death, "the reader overtook a live writer")
				assert.LessOrEqual(s, s.Now()-death, pastDeadWriter, "the reader's delay after the writers died")
			})
			time.Sleep(50*ms + s.UpTo(second/2))
		}
		calls.Wait()
	})
}

// Only masters 2 to 4 agree on the readers' token, and c cannot reach master 4, so it cannot join
// them. The other readers overlap for longer than c may wait. It gets in only if it keeps new
// readers out, as a writer would, until the lock is free.
func TestReaderWithoutAnAgreeingQuorumTakesPriority(t *testing.T) {
	onFiveMasters(t, seeds(1), func(s *situation) {
		w := workload{situation: s}
		others, c := s.clientsWithin(4, nearTrip), s.nearClient()
		s.advanceTwoCounters()
		for _, other := range others {
			w.assertServed(other, loop{kind: plan.Reader, until: 3 * second, hold: 100 * ms, maxWait: 2 * second})
		}

		time.Sleep(second / 2)
		c.BreakLinks(random.OneOf(s, world.Refusal, world.Partition), 4)
		w.assertServed(c, loop{kind: plan.Reader, hold: ms, maxWait: 2 * second})
		w.callers.Wait()
	})
}

// The holder never leaves, so the locked-out reader's priority only keeps other readers out. It
// must give the priority up after one TTL, which lets the newcomer in before its wait ends.
func TestReaderGivesUpItsPriorityIfAnotherStaysForever(t *testing.T) {
	onFiveMasters(t, seeds(1), func(s *situation) {
		clients := s.clientsWithin(3, nearTrip, redlock.WithAutoExtend(redlock.NoLimit))
		holder, lockedOut, newcomer := clients[0], clients[1], clients[2]
		s.advanceTwoCounters()
		s.mustAcquire(holder, plan.Reader)

		// The second reader finds no quorum that agrees on the token, so it takes priority.
		lockedOut.BreakLinks(world.Refusal, 4)
		go lockedOut.Acquire(s.ctx, "lock", redlock.WithShared())
		time.Sleep(2 * second)

		s.mustAcquire(newcomer, plan.Reader, redlock.WithMaxWait(usualTTL))
	})
}

// A lock's key lists its readers, and the readers of one client share an entry to keep that list
// short. They come at once or one by one, to a free lock or behind a writer.
func TestReadersOfOneClientHaveOneEntry(t *testing.T) {
	const readers = 100
	onThreeToSixMasters(t, seeds(3), func(s *situation) {
		c, other := s.nearClient(), s.nearClient()
		contended, spread := s.Percent(50), random.OneOf(s, 0, 5*ms, second/2)
		if contended {
			l := s.mustAcquire(other, plan.Writer)
			time.AfterFunc(second, func() { l.Release(s.ctx) })
		}

		var rounds atomic.Int64
		countRounds := onRound(func(redlock.Op) { rounds.Add(1) })
		var calls sync.WaitGroup
		for range readers {
			calls.Go(func() {
				time.Sleep(s.UpTo(spread))
				s.assertAcquires(c, plan.Reader, countRounds)
			})
		}
		calls.Wait()
		time.Sleep(usualTimeout)

		for i, master := range s.Masters {
			value, _ := master.Get("lock")
			list, _ := transport.ParseReaders(value)
			assert.Len(s, list.Entries, 1, "master %d", i)
		}
		if !contended {
			assert.Equal(s, int64(readers), rounds.Load(), "each reader needs one round")
		}
	})
}

// Each master is down for so long that its key expires. Unless the readers restore the key after
// each restart, too few masters will have it to admit the next reader.
func TestReadersThatNeverExtendOutlastARollingRestart(t *testing.T) {
	const ttl = 2 * second
	onFiveMasters(t, seeds(1), func(s *situation) {
		clients := s.clientsWithin(2, nearTrip, redlock.WithTTL(ttl))
		held := s.mustTryRead(clients[1])

		for _, master := range s.Masters {
			start := master.Stop()
			held = s.mustRelayReadLock(held, clients, ttl+second)
			start()
			held = s.mustRelayReadLock(held, clients, ttl+second)
		}
	})
}

// A master whose counter has passed the readers' token admits no new readers. The holder must
// reopen such masters in the background, even if it sends no extension.
func TestReaderThatNeverExtendsOpensTheMastersThatItMissed(t *testing.T) {
	onFiveMasters(t, seeds(2), func(s *situation) {
		clients := s.clientsWithin(2, nearTrip, redlock.WithTTL(time.Minute))
		holder, newcomer := clients[0], clients[1]

		// Masters 0 and 1 miss the grant, and their counters then pass its token.
		heal := holder.BreakLinks(world.Partition, 0, 1)
		s.mustTryRead(holder)
		time.Sleep(s.UpTo(10 * second))
		s.advanceTwoCounters()

		holder.Links[0].Drop() // the first requests never arrive
		holder.Links[1].Drop()
		heal()
		time.Sleep(5 * second) // for the holder's repairs

		// The newcomer needs both of the missed masters for its quorum.
		newcomer.BreakLinks(world.Refusal, 3, 4)
		s.mustTryRead(newcomer)
	})
}

// A master whose counter has passed the readers' token is closed to new readers, until a reader
// skips the tokens in between. The counter of a closed master follows its clock if that is more
// than 2 s ahead of the readers' token.
//
// The skip also raises the counters of the other masters. It may move them ahead of their own
// clocks by as much as the closed masters' clock error, but never by more than a second.
func TestSkipOpensMastersAndLeadsOnlyAsFarAsTheirClocks(t *testing.T) {
	tests := []struct {
		name        string
		ahead       time.Duration // the clock error of the closed masters
		wantMaxLead time.Duration // how far another master's counter may get ahead of its correct clock
	}{
		{name: "clocks behind", ahead: -2500 * ms, wantMaxLead: 0},
		{name: "correct clocks", ahead: 0, wantMaxLead: 0},
		{name: "slightly ahead", ahead: 200 * ms, wantMaxLead: 200 * ms},
		{name: "just under 2s ahead", ahead: 1990 * ms, wantMaxLead: second},
		{name: "over 2s ahead", ahead: 2500 * ms, wantMaxLead: second},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			onFiveMasters(t, seeds(2), func(s *situation) {
				clients := s.clientsWithin(2, nearTrip, redlock.WithTTL(time.Minute))
				holder, newcomer := clients[0], clients[1]

				// Masters 0 and 1 miss the grant, and their counters then pass its token.
				heal := holder.BreakLinks(world.Refusal, 0, 1)
				s.mustTryRead(holder)

				s.Masters[0].StepClock(tt.ahead)
				s.Masters[1].StepClock(tt.ahead)
				s.advanceTwoCounters()
				heal()

				// Watch master 2 while the holder reopens the missed masters.
				const watchFor, interval = 5 * second, 100 * ms
				for range watchFor / interval {
					time.Sleep(interval)
					require.LessOrEqual(s, s.counterLeadOn(2), tt.wantMaxLead,
						"the counter's lead over a correct clock")
				}

				// The newcomer needs both of the missed masters for its quorum.
				newcomer.BreakLinks(world.Refusal, 3, 4)
				s.mustTryRead(newcomer)
			})
		})
	}
}

// Consecutive readers may share a token, but only while it is within the tolerance of the masters'
// clocks. The loop lasts 5 s, more than twice that tolerance.
func TestReadersDoNotReuseAnOldToken(t *testing.T) {
	onFiveMasters(t, seeds(1), func(s *situation) {
		c := s.nearClient()
		for range 20 {
			oldest := time.Now().Add(-transport.Tolerance).UnixMicro()

			l := s.mustTryRead(c)
			assert.GreaterOrEqual(s, l.Token(), oldest)

			require.NoError(s, l.Release(s.ctx))
			time.Sleep(second / 4)
		}
	})
}

// mustTryRead acquires "lock" as a reader without waiting, and checks the grant.
func (s *situation) mustTryRead(c *world.Client, opts ...redlock.Option) *redlock.Lock {
	s.Helper()
	l, err := c.TryAcquire(s.ctx, "lock", append(opts, redlock.WithShared())...)
	require.NoError(s, err)
	s.checkGrant(c, plan.Reader, l)
	return l
}

// readIfAdmitted tries once to acquire "lock" as a reader, and holds it for a random time.
func (s *situation) readIfAdmitted(c *world.Client, longestHold time.Duration) {
	l, err := c.TryAcquire(s.ctx, "lock", redlock.WithShared())
	if err != nil {
		return
	}
	s.checkGrant(c, plan.Reader, l)
	time.Sleep(s.UpTo(longestHold))
	l.Release(s.ctx)
}

// mustRelayReadLock passes a shared lock among the clients for about d, without ever leaving it free,
// and returns the last grant. Each new reader must get in without waiting.
func (s *situation) mustRelayReadLock(held *redlock.Lock, clients []*world.Client, d time.Duration) *redlock.Lock {
	s.Helper()
	const hold = second / 2
	for i := range int(d / hold) {
		next := s.mustTryRead(clients[i%len(clients)])
		require.NoError(s, held.Release(s.ctx))
		held = next
		time.Sleep(hold)
	}
	return held
}

// advanceTwoCounters moves the token counters of masters 0 and 1 ahead of the others, as a failed
// attempt does. These two masters then disagree with the others on the readers' token.
func (s *situation) advanceTwoCounters() {
	const lead = 9 // tokens are times in microseconds
	for master := range 2 {
		s.setCounter(master, "lock", time.Now().UnixMicro()+lead)
	}
	time.Sleep(5 * ms)
}

// counterLeadOn returns how far a master's token counter for "lock" is ahead of true time.
func (s *situation) counterLeadOn(master int) time.Duration {
	s.Helper()
	text, _ := s.Masters[master].Get(transport.CounterKey("lock"))
	counter, err := transport.ParseCounter(text)
	require.NoError(s, err)
	return time.Until(time.UnixMicro(counter))
}

// A noSubscriptions is a connection that fails if the client subscribes.
type noSubscriptions struct{ net.Conn }

func (c noSubscriptions) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte("\r\nsubscribe\r\n")) {
		c.Close()
	}
	return c.Conn.Write(p)
}

// breakSubscriptions makes all subscriptions of new clients fail.
func (s *situation) breakSubscriptions() {
	usual := s.goRedis
	s.goRedis = func(o *redis.Options) {
		usual(o)
		dial := o.Dialer
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := dial(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return noSubscriptions{conn}, nil
		}
	}
}
