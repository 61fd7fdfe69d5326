package simtest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/change"
	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// These tests cover how a client gives way to one whose list of masters cannot fit its own. They write
// a list with one letter per master, and "ABC" has a quorum of two unless a test says otherwise.

// The round trips to master A at which its reply comes before or after those of the other masters.
const (
	early = ms / 10
	late  = 20 * ms
)

// conflicts lists the kinds of a first and a second caller that exclude each other.
var conflicts = [][2]plan.Kind{{plan.Writer, plan.Writer}, {plan.Writer, plan.Reader}, {plan.Reader, plan.Writer}}

// listClient returns a client with open connections, and with this round trip to master A.
func (s *situation) listClient(list string, tripToA time.Duration, opts ...redlock.Option) *world.Client {
	trips := map[int]time.Duration{}
	for _, letter := range list {
		trips[int(letter-'A')] = ms + s.UpTo(ms)
	}
	if strings.Contains(list, "A") {
		trips[0] = tripToA
	}
	quiet := redlock.WithTrace(&redlock.Trace{OtherList: func(string, error) {}})
	c := s.Connect(trips, s.goRedis, append(opts, quiet, redlock.WithMasterTimeout(usualTimeout))...)
	require.NoError(s, c.WarmUp(s.ctx))
	time.Sleep(second)
	return c
}

// hold acquires a lock at once, and keeps extending it.
func (s *situation) hold(c *world.Client, name string, opts ...redlock.Option) *redlock.Lock {
	s.Helper()
	l, err := c.TryAcquire(s.ctx, name, append(opts, redlock.WithAutoExtend(time.Minute))...)
	require.NoError(s, err)
	return l
}

// requireGaveWay requires that err matches kind, and names the other client's list as the cause.
func (s *situation) requireGaveWay(err, kind error) {
	s.Helper()
	require.ErrorIs(s, err, kind)
	require.ErrorContains(s, err, "with a quorum of")
	require.ErrorAs(s, err, new(redlock.Finding))
}

// There are more locks than the client reports findings for.
func TestAttemptGivesWayToAnotherList(t *testing.T) {
	onThreeMasters(t, seeds(2), func(s *situation) {
		old, c := s.listClient("A", ms), s.listClient("ABC", early)
		for i := range 20 {
			name := fmt.Sprint("lock ", i)
			l := s.hold(old, name)

			_, writer := c.TryAcquire(s.ctx, name)
			_, reader := c.TryAcquire(s.ctx, name, redlock.WithShared())
			_, set := c.AcquireAll(s.ctx, []string{"free", name}, redlock.WithMaxWait(0))

			for _, err := range []error{writer, reader, set} {
				s.requireGaveWay(err, redlock.ErrHeld)
				finding, _ := errors.AsType[redlock.Finding](err)
				assert.Equal(s, redlock.FindingOtherList, finding.Code)
			}
			require.NoError(s, l.Release(s.ctx))
		}
	})
}

func TestAttemptGivesWayToTheMinimumHoldOfAnotherList(t *testing.T) {
	onThreeMasters(t, seeds(1), func(s *situation) {
		old, c := s.listClient("A", ms), s.listClient("ABC", early)
		began := s.Now()
		require.NoError(s, s.hold(old, "lock", redlock.WithMinHold(5*second)).Release(s.ctx))

		s.mustAcquire(c, plan.Writer)

		assert.InDelta(s, 5*second, s.Now()-began, float64(100*ms))
	})
}

func TestLateProofEndsTheLockOnlyOnce(t *testing.T) {
	for _, kinds := range conflicts {
		t.Run(fmt.Sprint(kinds), func(t *testing.T) {
			onThreeMasters(t, seeds(2), func(s *situation) {
				old, c := s.listClient("A", ms), s.listClient("ABC", late)
				first := s.hold(old, "lock", kinds[0].Option())

				l := s.hold(c, "lock", kinds[1].Option())
				time.Sleep(5 * late)

				s.requireGaveWay(context.Cause(l.Context()), redlock.ErrLost)
				l.Release(s.ctx)
				_, err := c.TryAcquire(s.ctx, "lock", kinds[1].Option())
				s.requireGaveWay(err, redlock.ErrHeld)
				assert.NoError(s, first.Err())
			})
		})
	}
}

func TestSlotGivesWayOnlyForTheSameSlot(t *testing.T) {
	onThreeMasters(t, seeds(8), func(s *situation) {
		old, c := s.listClient("A", ms), s.listClient("ABC", early)
		first := s.hold(old, "lock", redlock.WithSlots(2))

		l := s.hold(c, "lock", redlock.WithSlots(2))
		_, err := c.TryAcquire(s.ctx, "lock", redlock.WithSlots(2))
		time.Sleep(usualTTL)

		assert.NotEqual(s, first.Slot(), l.Slot())
		require.ErrorIs(s, err, redlock.ErrHeld)
		assert.NoError(s, l.Err())
	})
}

func TestWaitersSleepUntilAnotherListReleases(t *testing.T) {
	for _, kinds := range conflicts[:2] { // see the next test for the third
		t.Run(fmt.Sprint(kinds), func(t *testing.T) {
			onThreeMasters(t, seeds(3), func(s *situation) {
				old := s.listClient("A", ms)
				waiters := []*world.Client{s.listClient("ABC", early), s.listClient("ABC", early)}
				first, released := s.mustAcquire(old, kinds[0], redlock.WithTTL(time.Minute)), s.Now()+30*second
				time.AfterFunc(30*second, func() { first.Release(s.ctx) })

				var waiting sync.WaitGroup
				for _, c := range waiters {
					waiting.Go(func() {
						if l, err := c.Acquire(s.ctx, "lock", kinds[1].Option()); assert.NoError(s, err) {
							assert.InDelta(s, released+50*ms, s.Now(), float64(50*ms))
							assert.LessOrEqual(s, c.Links[1].Requests("lock"), 30, "requests in 30 s")
							l.Release(s.ctx)
						}
					})
				}
				time.Sleep(second)
				for _, c := range waiters {
					c.Links[0].SetTrip(late / 2)
				}
				waiting.Wait()
			})
		})
	}
}

// A poll does not show the values of readers, so this waiter must read them.
func TestWriterWaitsForTheReadersOfAnotherList(t *testing.T) {
	onThreeMasters(t, seeds(3), func(s *situation) {
		old, c := s.listClient("A", ms), s.listClient("ABC", late)
		reader := s.hold(old, "lock", redlock.WithShared())
		lost := s.hold(c, "lock")
		<-lost.Context().Done()
		lost.Release(s.ctx)
		released := s.Now() + 30*second
		time.AfterFunc(30*second, func() { reader.Release(s.ctx) })

		s.mustAcquire(c, plan.Writer)

		assert.InDelta(s, released+100*ms, s.Now(), float64(100*ms))
		assert.LessOrEqual(s, c.Links[1].Requests("lock"), 100, "requests in 30 s")
	})
}

// Master A has recently shown another list, and now has readers whose list fits.
func TestWriterWinsBesideTheLeftoverReadersOfItsOwnList(t *testing.T) {
	onThreeMasters(t, seeds(1), func(s *situation) {
		old, reader, c := s.listClient("A", ms), s.listClient("ABC", ms), s.listClient("ABC", early)
		s.hold(old, "other")
		_, err := c.TryAcquire(s.ctx, "other")
		s.requireGaveWay(err, redlock.ErrHeld)
		l := s.hold(reader, "lock", redlock.WithShared())
		time.Sleep(late)
		reader.Links[0].Break(world.Partition)
		require.NoError(s, l.Release(s.ctx))

		_, err = c.TryAcquire(s.ctx, "lock")

		assert.NoError(s, err)
	})
}

// Master A refuses each extension because of a leftover reader, which might be of another list.
func TestHolderLooksForASecondHolderOnlyOnceInAWhile(t *testing.T) {
	onThreeMasters(t, seeds(1), func(s *situation) {
		reader, c := s.listClient("ABC", ms), s.listClient("ABC", early)
		leftover := s.hold(reader, "lock", redlock.WithShared())
		time.Sleep(late)
		reader.Links[0].Break(world.Partition)
		require.NoError(s, leftover.Release(s.ctx))
		l := s.hold(c, "lock")
		time.Sleep(second)
		before := c.Links[1].Requests("lock")

		const extensions = 20
		for range extensions {
			require.NoError(s, l.Extend(s.ctx))
		}
		time.Sleep(late)

		assert.LessOrEqual(s, c.Links[1].Requests("lock")-before, extensions+2)
	})
}

func TestLeaderStandsByAfterGivingWay(t *testing.T) {
	onThreeMasters(t, seeds(2), func(s *situation) {
		old, c := s.listClient("A", ms), s.listClient("ABC", late)
		first, terms := s.hold(old, "lock"), 0
		time.AfterFunc(20*second, func() { first.Release(s.ctx) })

		err := c.Lead(s.ctx, "lock", func(ctx context.Context, _ *redlock.Lock) error {
			terms++
			world.Sleep(ctx, second)
			return nil
		})

		require.NoError(s, err)
		require.ErrorIs(s, first.Err(), redlock.ErrReleased)
		assert.Equal(s, 2, terms, "one term until the late reply, and one after the release")
	})
}

// The second holder cannot reach master A at first, and A is the only master that the lists share.
func TestHolderGivesWayWhenItMeetsAnotherHolder(t *testing.T) {
	for _, list := range []string{"A", "AF"} {
		for _, kind := range []plan.Kind{plan.Writer, plan.Reader} {
			t.Run(fmt.Sprint(list, " ", kind), func(t *testing.T) {
				onMasters(t, []int{6}, seeds(2), func(s *situation) {
					old, c := s.listClient(list, ms), s.listClient("ABCDE", ms)
					first := s.hold(old, "lock", kind.Option())
					heal := c.Links[0].Break(world.Refusal)
					l := s.hold(c, "lock")
					time.Sleep(second)
					require.NoError(s, l.Err())

					heal()
					time.Sleep(usualTTL / 2)

					s.requireGaveWay(l.Err(), redlock.ErrLost)
					assert.NoError(s, first.Err())
				})
			})
		}
	}
}

// Both holders have the second slot, and the first is free.
func TestHolderOfASlotGivesWayWhenItMeetsAnotherHolderOfThatSlot(t *testing.T) {
	onMasters(t, []int{5}, seeds(1), func(s *situation) {
		secondSlot := func(c *world.Client) *redlock.Lock {
			both := []*redlock.Lock{s.hold(c, "lock", redlock.WithSlots(2)), s.hold(c, "lock", redlock.WithSlots(2))}
			slices.SortFunc(both, func(a, b *redlock.Lock) int { return a.Slot() - b.Slot() })
			require.NoError(s, both[0].Release(s.ctx))
			return both[1]
		}
		old, c := s.listClient("A", ms), s.listClient("ABCDE", ms)
		first := secondSlot(old)
		heal := c.Links[0].Break(world.Refusal)
		l := secondSlot(c)

		heal()
		time.Sleep(usualTTL / 2)

		s.requireGaveWay(l.Err(), redlock.ErrLost)
		assert.NoError(s, first.Err())
	})
}

// The holder lacks master A, where it finds a key that no running holder has.
func TestHolderOutlastsOtherKeysOfAnotherList(t *testing.T) {
	const threeOfFive = "000000000000000000000000716c015312345678 other"
	keys := map[string][]string{
		"a failing attempt": {threeOfFive, "PX", "150"},
		"a minimum hold":    {threeOfFive + " (minimum hold)", "PX", "60000"},
		"a revoked holder":  {threeOfFive + " (revoked)", "PX", "60000"},
	}
	for name, key := range keys {
		t.Run(name, func(t *testing.T) {
			onThreeMasters(t, seeds(1), func(s *situation) {
				l := s.hold(s.listClient("ABC", early), "lock")
				s.Masters[0].Do(append([]string{"SET", "lock"}, key...)...)

				require.NoError(s, l.Extend(s.ctx))
				time.Sleep(usualTTL)

				assert.NoError(s, l.Err())
			})
		})
	}
}

// The revoked reader's entry stays on master A until its lease expires.
func TestHolderOutlastsARevokedReaderOfAnotherList(t *testing.T) {
	onThreeMasters(t, seeds(1), func(s *situation) {
		old, c := s.listClient("A", ms), s.listClient("ABC", ms)
		s.mustAcquire(old, plan.Reader, redlock.WithTTL(time.Minute))
		status, err := old.Status(s.ctx, "lock")
		require.NoError(s, err)
		var operator sync.WaitGroup
		defer operator.Wait()
		operator.Go(func() { assert.NoError(s, old.Revoke(s.ctx, status.Holders)) })
		heal := c.Links[0].Break(world.Refusal)
		l := s.hold(c, "lock")
		time.Sleep(second)

		heal()
		time.Sleep(usualTTL)

		assert.NoError(s, l.Err())
	})
}

// Each client is first on a quorum of its own, and so vetoes the other.
func TestRaceOfTwoListsHasOneWinner(t *testing.T) {
	onFiveMasters(t, seeds(10), func(s *situation) {
		three, five := s.listClient("ABC", early), s.listClient("ABCDE", 3*ms)
		for master, trip := range []time.Duration{3 * ms, 3 * ms, early, 4 * ms, 4 * ms} {
			five.Links[master].SetTrip(trip)
		}
		for master, trip := range []time.Duration{early, 2 * ms, ms} {
			three.Links[master].SetTrip(trip)
		}

		var racing sync.WaitGroup
		var holders atomic.Int64
		for _, c := range []*world.Client{three, five} {
			racing.Go(func() {
				if l, err := c.TryAcquire(s.ctx, "lock"); err == nil && world.Sleep(l.Context(), second) {
					holders.Add(1)
				}
			})
		}
		racing.Wait()

		assert.EqualValues(s, 1, holders.Load())
	})
}

// The changes follow docs/operate/changing-masters.md. Each client meets its neighbor's key on
// one master, with an attempt and with an extension, which is where a misfit would cost it the lock.
func TestNeighboringStepsOfAChangeNeverGiveWay(t *testing.T) {
	changes := [][2]string{
		{"A", "ABC"}, {"ABC", "ABCDE"}, {"ABCDE", "ABCDEF"}, {"ABC", "ABD"}, {"ABCDE", "ABCDF"},
		{"ABCDE", "FGHIJ"}, {"ABCDE", "A"}, {"ABC", "ABC"},
	}
	majority := func(list string) change.Setup {
		return change.Setup{Masters: strings.Split(list, ""), Quorum: len(list)/2 + 1}
	}
	for _, lists := range changes {
		t.Run(fmt.Sprint(lists), func(t *testing.T) {
			onMasters(t, []int{10}, seeds(1), func(s *situation) {
				from := majority(lists[0])
				for _, to := range change.Plan(from, majority(lists[1])) {
					s.assertKeepsLockBeside(from, to)
					s.assertKeepsLockBeside(to, from)
					from = to
				}
			})
		})
	}
}

// assertKeepsLockBeside asserts that a client with the setup own holds a lock although its first master
// has a leftover key from a client with the setup other. If own cannot spare a master, the key must
// cause an ordinary refusal.
func (s *situation) assertKeepsLockBeside(own, other change.Setup) {
	connect := func(setup change.Setup) *world.Client {
		return s.listClient(strings.Join(setup.Masters, ""), early, redlock.WithQuorum(setup.Quorum))
	}
	c, neighbor := connect(own), connect(other)
	name := fmt.Sprint(own, other, s.Now())
	sample := s.hold(neighbor, name)
	time.Sleep(late)
	value := fmt.Sprint(s.Masters[other.Masters[0][0]-'A'].Do("GET", name))
	require.Equal(s, neighbor.String(), keyspace.OwnerOf(value))
	require.NoError(s, sample.Release(s.ctx))
	time.Sleep(late)
	s.Masters[own.Masters[0][0]-'A'].Do("SET", name, value, "PX", "60000")

	l, err := c.TryAcquire(s.ctx, name)

	if own.Spare() == 0 {
		require.ErrorIs(s, err, redlock.ErrHeld)
		assert.NotContains(s, err.Error(), "with a quorum of")
		return
	}
	require.NoError(s, err)
	require.NoError(s, l.Extend(s.ctx))
	time.Sleep(second)
	assert.NoError(s, l.Err())
	l.Release(s.ctx)
}
