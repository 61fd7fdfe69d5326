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

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// read takes the lock as a reader, without a wait.
func (s *situation) mustTryRead(c *client, opts ...redlock.Option) *redlock.Lock {
	s.Helper()
	l, err := c.TryAcquire(s.ctx, "lock", append(opts, redlock.WithShared())...)
	must(s, err)
	s.checkGrant(c, reader, l)
	return l
}

// advanceTwoCounters leaves what a failed attempt does on the first two masters.
func (s *situation) advanceTwoCounters() {
	for master := range 2 {
		s.setCounter(master, "lock", time.Now().UnixMicro()+9)
	}
	time.Sleep(5 * ms)
}

// The readers overlap all the time. Each client waits for at most a few turns of the writers.
func TestWaitersTakeTurnsToReadAndWrite(t *testing.T) {
	onFourToSixMasters(t, 1, func(s *situation) {
		w, clients := workload{situation: s}, s.clientsOfAQuorum(oneOf(s, 1, 3, 13), ms)
		readers, writers := oneOf(s, 1, 10), s.intn(4)
		for i := range readers + writers {
			k := reader
			if i < writers {
				k = writer
			}
			w.add(clients[i%len(clients)], k, 600*ms, oneOf(s, 5*ms, 20*ms), 500*ms)
		}
		if w.callers.Wait(); writers == 0 && w.attempts.Load() > w.grants.Load() {
			s.Errorf("readers alone needed %d attempts for %d grants", w.attempts.Load(), w.grants.Load())
		}
	})
}

// Readers and writers ask at the same moment, and all may fail. A waiter that has seen the readers on a quorum must not sleep on while the
// lock is free. Six masters make that more likely, because three of them block every quorum without being one.
func TestWaiterWakesIfAllReadersThatItSawHaveFailed(t *testing.T) {
	const writers, readers = 3, 10
	onMasters(t, []int{6, 6, 5, 4}, 2, func(s *situation) {
		clients := s.clientsOfAQuorum(oneOf(s, 2, 3, 4), ms)
		var calls sync.WaitGroup
		for i := range writers + readers {
			k := reader
			if i < writers {
				k = writer
			}
			calls.Go(func() {
				ownEntry := redlock.WithOwner(strconv.Itoa(i))
				l := s.mustAcquire(clients[i%len(clients)], k, ownEntry, redlock.WithMaxWait(20*second))
				time.Sleep(ms)
				l.Release(s.ctx)
			})
		}
		s.assertWithin(500*ms, "the last call", calls.Wait)
	})
}

// A noSubscriptions is a connection that fails if the client subscribes.
type noSubscriptions struct{ net.Conn }

func (c noSubscriptions) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte("\r\nsubscribe\r\n")) {
		c.Close()
	}
	return c.Conn.Write(p)
}

func TestReadersDoNotStarveAWriterWithoutSubscriptions(t *testing.T) {
	onFiveMasters(t, 1, func(s *situation) {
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
		w, c := workload{situation: s}, s.nearClient()
		for _, other := range s.clientsOfAQuorum(5, 2*ms) {
			w.add(other, reader, 1200*ms, 50*ms, 2*second)
		}
		time.Sleep(100 * ms)
		w.add(c, writer, 0, ms, second)
		w.callers.Wait()
	})
}

// The readers never wait, so their attempts go on overlapping while the writer has priority.
func TestOverlappingReadersOfOneClientDoNotStarveAWriter(t *testing.T) {
	const hold = 20 * ms
	onFiveMasters(t, 2, func(s *situation) {
		readers, c := s.clientsWithin(1, 4*ms)[0], s.nearClient()
		reading, stop := context.WithTimeout(s.ctx, second)
		var calls sync.WaitGroup
		defer calls.Wait()
		defer stop()
		for range 8 {
			calls.Go(func() {
				for reading.Err() == nil {
					if l, err := readers.TryAcquire(s.ctx, "lock", redlock.WithShared()); err == nil {
						s.checkGrant(readers, reader, l)
						time.Sleep(s.upTo(hold))
						l.Release(s.ctx)
					}
				}
			})
		}
		time.Sleep(2 * hold)
		s.assertWithin(hold+usualTimeout, "Acquire", func() { s.mustAcquire(c, writer) })
	})
}

func TestWriterHasPriorityOnlyWhileItWaits(t *testing.T) {
	const waits = time.Minute
	onThreeToSixMasters(t, 2, func(s *situation) {
		clients := s.clientsOfAQuorum(3, 2*ms, redlock.WithAutoExtend(redlock.NoLimit))
		s.mustAcquire(clients[0], reader)
		ctx, giveUp := context.WithCancel(s.ctx)
		defer giveUp()
		go clients[1].Acquire(ctx, "lock")
		end, bound := giveUp, 20*ms
		if s.percent(50) {
			end, bound = func() { clients[1].breakLinks(partition) }, 2100*ms
		}
		time.AfterFunc(waits-s.now(), end)
		time.Sleep(second)
		s.mustAcquire(clients[2], reader, redlock.WithMaxWait(2*waits))
		if late := s.now() - waits; late < 0 || late > bound {
			s.Errorf("the reader came in %v after the writer's end; allowed: %v", late, bound)
		}
	})
}

func TestReaderPassesADeadWriterButNotTheNextOne(t *testing.T) {
	const death = 5 * second
	onFiveMasters(t, 1, func(s *situation) {
		holder, clients := s.nearClient(), s.clientsWithin(5, 2*ms)
		s.mustTryRead(holder, redlock.WithAutoExtend(redlock.NoLimit))
		var calls sync.WaitGroup
		for place, k := range []kind{writer, writer, reader, writer, reader} {
			if place < 2 {
				time.AfterFunc(death-s.now(), func() { clients[place].breakLinks(partition) })
			}
			calls.Go(func() {
				_, err := clients[place].Acquire(s.ctx, "lock", k.option(), redlock.WithMaxWait(time.Duration(15-place)*second))
				late := s.now() - death
				if granted := err == nil; granted != (place == 2) || granted && (late < 0 || late > 2100*ms) {
					s.Errorf("waiter %d returns %v after the death: %v", place, late, err)
				}
			})
			time.Sleep(50*ms + s.upTo(second/2))
		}
		calls.Wait()
	})
}

// Two masters have larger counters, and one reader cannot reach a third. The other readers never leave the lock free by themselves.
func TestReaderWithoutAnAgreeingQuorumTakesPriority(t *testing.T) {
	onFiveMasters(t, 1, func(s *situation) {
		w, others, c := workload{situation: s}, s.clientsWithin(4, 2*ms), s.nearClient()
		s.advanceTwoCounters()
		for _, other := range others {
			w.add(other, reader, 3*second, 100*ms, 2*second)
		}
		time.Sleep(second / 2)
		c.breakLinks(oneOf(s, refusal, partition), 4)
		w.add(c, reader, 0, ms, 2*second)
		w.callers.Wait()
	})
}

func TestReaderGivesUpItsPriorityIfAnotherStaysForever(t *testing.T) {
	onFiveMasters(t, 1, func(s *situation) {
		clients := s.clientsWithin(3, 2*ms, redlock.WithAutoExtend(redlock.NoLimit))
		s.advanceTwoCounters()
		s.mustAcquire(clients[0], reader)
		clients[1].breakLinks(refusal, 4)
		go clients[1].Acquire(s.ctx, "lock", redlock.WithShared())
		time.Sleep(2 * second)
		s.mustAcquire(clients[2], reader, redlock.WithMaxWait(usualTTL))
	})
}

// The readers come at once or one by one, to a free lock or behind a writer.
func TestReadersOfOneClientHaveOneEntry(t *testing.T) {
	const readers = 100
	onThreeToSixMasters(t, 3, func(s *situation) {
		c, other := s.nearClient(), s.nearClient()
		contended, spread := s.percent(50), oneOf(s, 0, 5*ms, second/2)
		if contended {
			l := s.mustAcquire(other, writer)
			time.AfterFunc(second, func() { l.Release(s.ctx) })
		}
		var rounds atomic.Int64
		var calls sync.WaitGroup
		for range readers {
			calls.Go(func() {
				time.Sleep(s.upTo(spread))
				s.mustAcquire(c, reader, onRound(func(redlock.Op) { rounds.Add(1) }))
			})
		}
		calls.Wait()
		time.Sleep(usualTimeout)
		for i, master := range s.masters {
			value, _ := master.Get("lock")
			if list, _ := transport.ParseReaders(value); len(list.Entries) != 1 {
				s.Errorf("master %d has %d entries", i, len(list.Entries))
			}
		}
		if !contended && rounds.Load() != readers {
			s.Errorf("%d readers needed %d rounds", readers, rounds.Load())
		}
	})
}

func TestReadersThatNeverExtendOutlastARollingRestart(t *testing.T) {
	onFiveMasters(t, 1, func(s *situation) {
		clients := s.clientsWithin(2, 2*ms, redlock.WithTTL(2*second))
		held := s.mustTryRead(clients[1])
		overlap := func() {
			for i := range 6 {
				next := s.mustTryRead(clients[i%2])
				must(s, held.Release(s.ctx))
				held = next
				time.Sleep(second / 2)
			}
		}
		for _, master := range s.masters {
			start := master.Stop()
			overlap()
			start()
			overlap()
		}
	})
}

func TestReaderThatNeverExtendsOpensTheMastersThatItMissed(t *testing.T) {
	onFiveMasters(t, 2, func(s *situation) {
		clients := s.clientsWithin(2, 2*ms, redlock.WithTTL(time.Minute))
		heal := clients[0].breakLinks(partition, 0, 1)
		s.mustTryRead(clients[0])
		time.Sleep(s.upTo(10 * second))
		s.advanceTwoCounters()
		clients[0].links[0].Drop() // the first requests never arrive
		clients[0].links[1].Drop()
		heal()
		time.Sleep(5 * second)
		clients[1].breakLinks(refusal, 3, 4)
		s.mustTryRead(clients[1])
	})
}

// The counter of a closed master follows its clock if that is more than 2 s ahead of the readers' token.
func TestSkipOpensMastersAndLeadsOnlyAsFarAsTheirClocks(t *testing.T) {
	for _, ahead := range []time.Duration{-2500 * ms, 0, 200 * ms, 1990 * ms, 2500 * ms} {
		t.Run(ahead.String(), func(t *testing.T) {
			onFiveMasters(t, 2, func(s *situation) {
				clients := s.clientsWithin(2, 2*ms, redlock.WithTTL(time.Minute))
				heal := clients[0].breakLinks(refusal, 0, 1)
				s.mustTryRead(clients[0])
				s.masters[0].StepClock(ahead)
				s.masters[1].StepClock(ahead)
				s.advanceTwoCounters()
				heal()
				for range 50 {
					time.Sleep(100 * ms)
					text, _ := s.masters[2].Get(transport.CounterKey("lock"))
					counter, err := transport.ParseCounter(text)
					must(s, err)
					if lead := time.Until(time.UnixMicro(counter)); lead > min(max(ahead, 0), second) {
						s.Fatalf("the counter of a master with a right clock is %v ahead", lead)
					}
				}
				clients[1].breakLinks(refusal, 3, 4)
				s.mustTryRead(clients[1])
			})
		})
	}
}

func TestReadersDoNotReuseAnOldToken(t *testing.T) {
	onFiveMasters(t, 1, func(s *situation) {
		c := s.nearClient()
		for range 20 {
			oldest := time.Now().Add(-transport.Tolerance).UnixMicro()
			l := s.mustTryRead(c)
			if l.Token() < oldest {
				s.Errorf("token %d is below %d", l.Token(), oldest)
			}
			must(s, l.Release(s.ctx))
			time.Sleep(second / 4)
		}
	})
}
