package simtest

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/simredis"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/random"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

var times = flag.Int("times", 1, "multiply the number of seeds of each situation by this factor")

// These short names keep the tests readable.
const (
	ms     = time.Millisecond
	second = time.Second
)

// The default settings of a situation's clients.
const (
	usualTTL     = 10 * second
	usualTimeout = 100 * ms
)

// nearTrip is the longest round trip of a client that is near its masters.
const nearTrip = 2 * ms

// majorityOfFive lists enough of five masters that a client has no quorum without them.
var majorityOfFive = []int{0, 1, 2}

// A situation is the world of a hand-written test, which makes its own calls and sets its own
// bounds. It embeds the test's *testing.T, so assertions accept it.
type situation struct {
	*world.World
	ctx     context.Context
	goRedis func(*redis.Options) // configures the go-redis clients of new clients

	mu      sync.Mutex
	holders map[string][]holder // by key: the latest grant, and the grants that were still valid then
}

// A holder is a granted lock, together with the way in which it was requested.
type holder struct {
	*redlock.Lock
	kind plan.Kind
}

// seeds is the number of random seeds with which a test runs its situation.
type seeds int

// always returns n seeds that also run in make test, for a test that needs them all to catch a mutant.
func always(n int) seeds { return seeds(n * slowdown) }

// onOneMaster runs f on a single master, once for each seed.
func onOneMaster(t *testing.T, n seeds, f func(*situation)) { onMasters(t, []int{1}, n, f) }

// onThreeMasters runs f on three masters, once for each seed.
func onThreeMasters(t *testing.T, n seeds, f func(*situation)) { onMasters(t, []int{3}, n, f) }

// onFiveMasters runs f on five masters, once for each seed.
func onFiveMasters(t *testing.T, n seeds, f func(*situation)) { onMasters(t, []int{5}, n, f) }

// onFourToSixMasters runs f once for each seed. Half of the seeds have five masters, and the others
// have an even number, which two clients can split in half.
func onFourToSixMasters(t *testing.T, n seeds, f func(*situation)) {
	onMasters(t, []int{5, 6, 5, 4}, n, f)
}

// onThreeToSixMasters is for costly situations, because its first seed has the fewest masters.
func onThreeToSixMasters(t *testing.T, n seeds, f func(*situation)) {
	onMasters(t, []int{3, 5, 6, 4}, n, f)
}

// onMasters runs f in a new situation for each seed, until one fails. The seeds cycle through
// sizes, the numbers of masters.
func onMasters(t *testing.T, sizes []int, n seeds, f func(*situation)) {
	runs := *times * max(int(n)/slowdown, 1)
	for i := range uint64(runs) {
		seed := *from + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			masters := sizes[seed%uint64(len(sizes))]
			world.Run(t, seed, masters, func(w *world.World) { runSituation(w, f) })
		})
		if t.Failed() && !*survey {
			return
		}
	}
}

// runSituation runs f in a new situation in w, and fails if a call hangs.
func runSituation(w *world.World, f func(*situation)) {
	ctx, cancel := context.WithTimeout(w.Context(), 5*time.Minute)
	defer cancel()
	s := &situation{
		World:   w,
		ctx:     ctx,
		goRedis: plan.GoRedisOptions[plan.GoRedisLikeConnect],
		holders: map[string][]holder{},
	}
	defer s.printEvents()
	if *wire {
		s.noteCommands()
	}

	f(s)

	assert.NoError(s, ctx.Err(), "a call hung until the situation timed out")
}

// noteCommands logs every command that a master executes.
func (s *situation) noteCommands() {
	for i, master := range s.Masters {
		master.Ran = func(from *simredis.Link, words []string, reply any) {
			sender := slices.IndexFunc(s.Clients, func(c *world.Client) bool { return c.Links[i] == from })
			args := words[min(3, len(words)-1):] // without EVAL, the script and the number of keys
			s.Note(world.AllLocks, "    client %d to master %d: %.300q: %.200q", sender, i, args, fmt.Sprint(reply))
		}
	}
}

// printEvents prints the event log if the test has failed.
func (s *situation) printEvents() {
	if s.Failed() && !*survey {
		for _, e := range s.EventLog() {
			fmt.Fprintln(s.Output(), e)
		}
	}
}

// addClients returns n clients with open connections, and calls trip for the round trip of each
// link. It restarts the situation's time at a whole second, so a test should add all its clients
// first.
func (s *situation) addClients(n int, trip func() time.Duration, opts ...redlock.Option) []*world.Client {
	opts = append([]redlock.Option{redlock.WithTTL(usualTTL), redlock.WithMasterTimeout(usualTimeout)}, opts...)
	added := make([]*world.Client, n)
	errs := make([]error, n)
	var warming sync.WaitGroup
	for i := range added {
		trips := map[int]time.Duration{}
		for master := range s.Masters {
			trips[master] = trip()
		}
		added[i] = s.Connect(trips, s.goRedis, opts...)
		warming.Go(func() { errs[i] = added[i].WarmUp(s.ctx) })
	}
	warming.Wait()
	require.NoError(s, errors.Join(errs...), "warming up")

	s.Start = time.Now().Truncate(second).Add(2 * second) // the slower masters are ready by then
	time.Sleep(time.Until(s.Start))
	return added
}

// clientsWithin returns n clients whose links have random round trips of up to trip.
func (s *situation) clientsWithin(n int, trip time.Duration, opts ...redlock.Option) []*world.Client {
	return s.addClients(n, func() time.Duration { return trip/10 + s.UpTo(trip*9/10) }, opts...)
}

// clientWithin returns one client whose links have random round trips of up to trip.
func (s *situation) clientWithin(trip time.Duration, opts ...redlock.Option) *world.Client {
	return s.clientsWithin(1, trip, opts...)[0]
}

// nearClient returns a client with round trips of up to nearTrip.
func (s *situation) nearClient(opts ...redlock.Option) *world.Client {
	return s.clientWithin(nearTrip, opts...)
}

// clientAt returns a client that has this round trip to each master.
func (s *situation) clientAt(trip time.Duration, opts ...redlock.Option) *world.Client {
	return s.addClients(1, func() time.Duration { return trip }, opts...)[0]
}

// clientsOfAQuorum is like clientsWithin, but may make the same minority of the masters unreachable
// for all the new clients.
func (s *situation) clientsOfAQuorum(n int, trip time.Duration, opts ...redlock.Option) []*world.Client {
	clients := s.clientsWithin(n, trip, opts...)
	largestMinority := (len(s.Masters) - 1) / 2
	down := min(random.OneOf(s, 0, 0, 1, 2), largestMinority) // none in half of the runs
	how := random.OneOf(s, world.Refusal, world.Partition)
	s.Note(world.AllLocks, "%d clients within %v; %d of %d masters are down: %+v", n, trip, down, len(s.Masters), how)
	for _, c := range clients {
		for master := range down {
			c.BreakLinks(how, master)
		}
	}
	return clients
}

// setCounter sets a key's token counter on one master, as an attempt does. The counter lasts an hour.
func (s *situation) setCounter(master int, key string, token redlock.Token) {
	s.Masters[master].Do("SET", transport.CounterKey(key), strconv.FormatInt(token, 10), "PX", "3600000")
}

// mustAcquire waits for "lock", and checks the grant.
func (s *situation) mustAcquire(c *world.Client, k plan.Kind, opts ...redlock.Option) *redlock.Lock {
	s.Helper()
	l := s.assertAcquires(c, k, opts...)
	require.NotNil(s, l)
	return l
}

// assertAcquires is mustAcquire for goroutines other than the test's. It returns nil on failure.
func (s *situation) assertAcquires(c *world.Client, k plan.Kind, opts ...redlock.Option) *redlock.Lock {
	s.Helper()
	l, err := c.Acquire(s.ctx, "lock", append(opts, k.Option())...)
	if !assert.NoError(s, err, "%v (%v)", c, k) {
		return nil
	}
	s.checkGrant(c, k, l)
	return l
}

// checkGrant asserts that the earlier holders of a new lock's slot are no longer valid and had
// smaller tokens. Only readers with the same token may overlap.
func (s *situation) checkGrant(c *world.Client, k plan.Kind, l *redlock.Lock) {
	key := transport.SlotKey(l.Name(), l.Slot())
	s.Note(l.Name(), "%v (%v) holds %q with token %d", c, k, key, l.Token())
	assert.Less(s, l.Slot(), k.Slots(), "slot number")

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, earlier := range s.holders[key] {
		bothRead := k == plan.Reader && earlier.kind == plan.Reader
		if bothRead && earlier.Token() == l.Token() {
			continue
		}
		assert.Error(s, earlier.Err(), "%q was granted with token %d while token %d was valid for another %v",
			key, l.Token(), earlier.Token(), earlier.Remaining())
		assert.Greater(s, l.Token(), earlier.Token(), "token of %q", key)
	}

	stillValid := slices.DeleteFunc(s.holders[key], func(h holder) bool { return h.Err() != nil })
	s.holders[key] = append(stillValid, holder{l, k})
}

// assertWithin runs call, and asserts that it takes no longer than bound.
func (s *situation) assertWithin(bound time.Duration, what string, call func()) {
	s.Helper()
	began := s.Now()
	call()
	assert.LessOrEqual(s, s.Now()-began, bound, "duration of %s, which began at %v", what, began)
}

// onRound returns an option that calls f at the start of each round.
func onRound(f func(redlock.Op)) redlock.Option {
	return redlock.WithTrace(&redlock.Trace{RoundStarted: func(op redlock.Op, _ string) { f(op) }})
}

// A workload is a group of callers that repeatedly acquire and release "lock".
type workload struct {
	*situation
	callers          sync.WaitGroup
	attempts, grants atomic.Int64 // excluding each caller's first call
	held             atomic.Int64 // the total time that the lock was held, in nanoseconds
}

// A loop describes one caller of a workload.
type loop struct {
	kind    plan.Kind
	until   time.Duration // when the caller stops; it always makes at least one call
	hold    time.Duration // the longest time for which it holds the lock
	maxWait time.Duration // a longer wait for the lock fails the test
}

// assertServed starts a caller of client c in the background, and asserts that each of its calls
// gets the lock within caller.maxWait.
func (w *workload) assertServed(c *world.Client, caller loop) {
	var pastFirstCall atomic.Bool
	countAttempts := onRound(func(op redlock.Op) {
		if op == transport.OpAcquire && pastFirstCall.Load() {
			w.attempts.Add(1)
		}
	})

	w.callers.Go(func() {
		for !pastFirstCall.Load() || w.Now() < caller.until {
			ctx, cancel := context.WithTimeout(w.ctx, caller.maxWait)
			l, err := c.Acquire(ctx, "lock", caller.kind.Option(), countAttempts)
			cancel()
			if !assert.NoError(w, err, "%v (%v) at %v; allowed wait: %v", c, caller.kind, w.Now(), caller.maxWait) {
				return
			}
			w.checkGrant(c, caller.kind, l)

			hold := caller.hold - w.UpTo(random.OneOf(w, 0, caller.hold/2))
			w.held.Add(int64(hold))
			if pastFirstCall.Load() {
				w.grants.Add(1)
			}

			time.Sleep(hold)
			l.Release(w.ctx)
			pastFirstCall.Store(true)
		}
	})
}
