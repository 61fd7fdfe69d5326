package simtest

import (
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/internal/testing/simredis"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/random"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// In a race, several clients ask for a free lock at about the same time. Each may get some of the
// masters but no quorum, so the clients must break the tie.
//
// Each test runs in a situation, a simulated cluster in virtual time. By default, its clients have
// a TTL of 10 s (usualTTL) and a master timeout of 100 ms (usualTimeout). OneOf picks a value at
// random, and a repeated value is more likely.

// atOnce is the spread of calls that all start at the same moment.
const atOnce time.Duration = 0

// compete makes each client call TryAcquire once, at a random time within spread and as one of the
// given kinds, and returns the number of winners. It asserts that no two grants conflict. The
// winners keep their locks.
func (s *situation) compete(clients []*world.Client, spread time.Duration, kinds ...plan.Kind) int {
	var winners atomic.Int64
	var calls sync.WaitGroup
	for _, c := range clients {
		k, start := random.OneOf(s, kinds...), s.UpTo(spread)
		calls.Go(func() {
			time.Sleep(start)
			l, err := c.TryAcquire(s.ctx, "lock", k.Option())
			if err != nil {
				s.Note("lock", "%v: %v", c, err)
				return
			}
			s.checkGrant(c, k, l)
			winners.Add(1)
		})
	}

	const longestRace = usualTTL / 2 // so that no call can wait for a rival's keys to expire
	s.assertWithin(spread+longestRace, "TryAcquire", calls.Wait)
	return int(winners.Load())
}

// A round trip may take nearly the master timeout, some clients may come late, and clientsOfAQuorum
// may take a minority of the masters down.
func TestRaceHasOneWinner(t *testing.T) {
	onFourToSixMasters(t, seeds(8), func(s *situation) {
		trip := random.OneOf(s, ms/5, 2*ms, 20*ms, usualTimeout*9/10)
		clientCount := random.OneOf(s, 2, 3, 5, 10, 20)
		clients := s.clientsOfAQuorum(clientCount, trip)

		spread := random.OneOf(s, atOnce, trip/2, 5*trip)
		winners := s.compete(clients, spread, plan.Writer)

		assert.Equal(s, 1, winners)
	})
}

func TestRaceHasOneWinnerIfAMasterDies(t *testing.T) {
	const dyingMaster = 0
	onFourToSixMasters(t, seeds(8), func(s *situation) {
		clients := s.clientsWithin(random.OneOf(s, 2, 3, 5), nearTrip)
		death := s.UpTo(4 * nearTrip) // during the first rounds of the race
		for _, c := range clients {
			time.AfterFunc(death, func() { c.BreakLinks(random.OneOf(s, world.Refusal, world.Partition), dyingMaster) })
		}

		winners := s.compete(clients, ms, plan.Writer)

		assert.Equal(s, 1, winners)
	})
}

// Every third client stops during the race, and leaves its keys behind. The race may end without a
// winner only if those keys block every quorum.
func TestRaceHasAWinnerIfClientsStop(t *testing.T) {
	onFourToSixMasters(t, seeds(4), func(s *situation) {
		latecomer := s.nearClient()
		clients := s.clientsWithin(random.OneOf(s, 3, 5, 10, 20), nearTrip)
		for i := 0; i < len(clients); i += 3 {
			time.AfterFunc(s.UpTo(2*nearTrip), func() { clients[i].BreakLinks(world.Partition) })
		}

		winners := s.compete(clients, ms, plan.Writer)

		if winners > 0 {
			return
		}
		// No client won, so check that none could have: even a client that asks alone must fail.
		lateWinners := s.compete([]*world.Client{latecomer}, atOnce, plan.Writer)
		assert.Zero(s, lateWinners, "the race had no winner, although a quorum was free")
	})
}

// Each of two clients is far from a different half of the masters. Its rival reaches that half
// first, so each client gets half of the masters, one short of a quorum.
func TestRaceHasOneWinnerAfterAnEvenSplit(t *testing.T) {
	const farTrip = 5 * nearTrip
	onMasters(t, []int{2, 4, 6}, seeds(9), func(s *situation) {
		clients := s.clientsWithin(2, nearTrip)
		half := len(s.Masters) / 2
		for master := range half {
			clients[0].Links[master].SetTrip(farTrip)
			clients[1].Links[half+master].SetTrip(farTrip)
		}
		kinds := random.OneOf(s,
			[]plan.Kind{plan.Writer},
			[]plan.Kind{plan.Writer},
			[]plan.Kind{plan.Reader, plan.Writer},
		)

		winners := s.compete(clients, atOnce, kinds...)

		// If both clients happen to be readers, they may share the lock. It is enough to look at
		// one of them, because compete fails if a reader and a writer both win.
		twoReadersWon := winners == 2 && s.holders["lock"][0].kind == plan.Reader
		if !twoReadersWon {
			assert.Equal(s, 1, winners)
		}
		assert.LessOrEqual(s, s.Now(), 2*usualTimeout, "duration of the race")
	})
}

func TestRaceHasOneWinnerForEachSlot(t *testing.T) {
	onFourToSixMasters(t, always(4), func(s *situation) {
		slots, trip := random.OneOf(s, 2, 3, 10), random.OneOf(s, ms/5, 20*ms)
		clientCount := random.OneOf(s, 2, 3, 5, 10, 20)
		clients := s.clientsOfAQuorum(clientCount, trip)

		spread := random.OneOf(s, atOnce, trip/2, 5*trip)
		winners := s.compete(clients, spread, plan.WithSlots(slots))

		assert.Equal(s, min(slots, len(clients)), winners, "%d clients on %d slots", len(clients), slots)
	})
}

// Readers must agree on one token, even if failed attempts have left a different token counter on
// each master.
func TestRaceAmongReadersAdmitsThemAll(t *testing.T) {
	onFourToSixMasters(t, seeds(4), func(s *situation) {
		clients := s.clientsOfAQuorum(random.OneOf(s, 2, 5, 20), nearTrip)
		countersDiffer := random.OneOf(s, false, true)
		if countersDiffer {
			for master := range s.Masters {
				s.setCounter(master, "lock", time.Now().UnixMicro()+int64(s.IntN(5)))
			}
		}

		// Readers propose the same token only within the same second, so some races span two.
		const earlyInASecond, endOfASecond = 5 * ms, second - ms/2
		time.Sleep(random.OneOf(s, earlyInASecond, endOfASecond))

		spread := random.OneOf(s, atOnce, ms, 10*ms)
		winners := s.compete(clients, spread, plan.Reader)

		assert.Equal(s, len(clients), winners)
	})
}

// A contest is the series of rounds in which a client tries to break a tie. The holder has masters
// 2 to 4, but the client cannot reach master 2. It sees the holder on only two masters, and so
// mistakes it for a rival that may yet give way.
func TestMaximumWaitEndsAContest(t *testing.T) {
	// Once the maximum wait has passed, a contest is limited to 14 rounds. Without that limit, it
	// would last for two master timeouts, which is 4 s here.
	const (
		maxWait      = 50 * ms
		longestRound = 10 * nearTrip // one round trip to ask, one to release, and a pause of eight
		lastTry      = 14 * longestRound
	)
	onFiveMasters(t, seeds(3), func(s *situation) {
		holder, c := s.nearClient(), s.nearClient(redlock.WithMasterTimeout(2*second))
		holder.BreakLinks(world.Refusal, 0, 1)
		c.BreakLinks(world.Refusal, 2)
		s.mustAcquire(holder, plan.Writer)

		s.assertWithin(maxWait+lastTry, "Acquire", func() {
			_, err := c.Acquire(s.ctx, "lock", redlock.WithMaxWait(maxWait))
			require.ErrorIs(s, err, redlock.ErrHeld)
		})
	})
}

// A rival's keys leave the winner only the smallest possible quorum, which one more failure would
// break. Once those keys expire, the winner must set its own key on the rival's masters. This is
// called a repair.
func TestContestedGrantTakesTheMastersThatARivalLeaves(t *testing.T) {
	const trip = 2 * ms
	onFourToSixMasters(t, seeds(12), func(s *situation) {
		c := s.clientWithin(trip)
		k := random.OneOf(s, plan.Writer, plan.Reader, plan.TwoSlots)
		rivalTTL := random.OneOf(s, trip, 10*trip)

		// The rival has the largest possible minority, unless one of those masters is down instead.
		contested := (len(s.Masters) - 1) / 2
		if contested > 1 && s.Percent(50) {
			downMaster := contested - 1
			c.BreakLinks(random.OneOf(s, world.Refusal, world.Partition), downMaster)
			contested--
		}
		for master := range contested {
			for slot := range plan.TwoSlots.Slots() {
				s.plantRival(master, transport.SlotKey("lock", slot), rivalTTL)
			}
		}

		l, err := c.TryAcquire(s.ctx, "lock", k.Option())
		require.NoError(s, err)
		time.Sleep(2*rivalTTL + 6*trip) // for the rival to leave, and the holder to repair

		for master := range contested {
			value, _ := s.Masters[master].Get(transport.SlotKey("lock", l.Slot()))
			assert.NotEmpty(s, value, "%v: key on master %d, which the rival left after %v", k, master, rivalTTL)
		}
	})
}

// The holder must not keep trying to set its key on the rival's master for the whole lease.
func TestRepairGivesUpOnARivalThatStays(t *testing.T) {
	const contested, uncontested = 0, 1 // masters
	const maxRequests int64 = 14        // the attempt, the first repair, and its 12 retries
	onFiveMasters(t, seeds(1), func(s *situation) {
		toContested := s.countRequestsOfOwner(contested, "holder")
		toUncontested := s.countRequestsOfOwner(uncontested, "holder")
		c := s.nearClient()
		s.plantRival(contested, "lock", time.Hour)

		s.mustAcquire(c, plan.Writer, redlock.WithOwner("holder"))
		time.Sleep(usualTTL)

		assert.LessOrEqual(s, toContested.Load(), maxRequests, "requests to the rival's master")
		assert.Equal(s, int64(1), toUncontested.Load(), "requests to an uncontested master")
	})
}

// countRequestsOfOwner starts to count the requests to a master that carry an owner's lock value.
// This excludes the reads with which a client finds out whether a rival has other masters.
func (s *situation) countRequestsOfOwner(master int, owner string) *atomic.Int64 {
	requests := new(atomic.Int64)
	isOwnersValue := func(word string) bool { return keyspace.OwnerOf(word) == owner }
	s.Masters[master].Ran = func(_ *simredis.Link, words []string, _ any) {
		if slices.ContainsFunc(words, isOwnersValue) {
			requests.Add(1)
		}
	}
	return requests
}

// plantRival writes the key and the counter that another client's attempt would leave on a master.
func (s *situation) plantRival(master int, key string, life time.Duration) {
	s.setCounter(master, key, time.Now().UnixMicro())
	s.Masters[master].Do("SET", key, "rival", "PX", strconv.FormatInt(life.Milliseconds(), 10))
}
