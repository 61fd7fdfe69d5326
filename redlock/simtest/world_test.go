package simtest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"runtime/debug"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simredis"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestMain(m *testing.M) {
	logging.Disable()
	runtime.GOMAXPROCS(1)    // faster, and goroutines run in nearly the same order each time
	debug.SetGCPercent(1000) // each world begins with a collection
	os.Exit(m.Run())
}

// A world is a set of masters and their clients in one bubble of virtual time.
type world struct {
	*testing.T
	*rng
	start   time.Time
	network *simredis.Network
	masters []*simredis.Server
	clients []*client

	eventsMu sync.Mutex
	events   []event
}

// allLocks takes the place of a lock name in events and checks that concern no particular lock.
const allLocks = ""

// An event is a line of a world's event log. It is formatted only after a failure.
type event struct {
	at     time.Duration
	lock   string // a lock name, or allLocks
	format string
	args   []any
}

func (e event) String() string {
	return fmt.Sprintf("%9.4fs  %s", e.at.Seconds(), fmt.Sprintf(e.format, e.args...))
}

// inWorld runs f in a new world. Tests that call it cannot run in parallel, because go-redis shares
// one pool of timers among all its clients.
func inWorld(t *testing.T, seed uint64, masters int, f func(w *world)) {
	runtime.GC() // two collections empty that pool; a timer from another bubble would crash the process
	runtime.GC()

	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, rng: newRNG(seed), start: time.Now(), network: simredis.NewNetwork(seed)}
		for range masters {
			w.masters = append(w.masters, w.network.NewServer())
		}
		defer w.end()

		f(w)
	})
}

// end closes the clients and the network, and gives their goroutines an hour of virtual time to exit.
// synctest fails the test if any remains.
func (w *world) end() {
	for _, c := range w.clients {
		c.Close()
		for _, connection := range c.connections {
			connection.Close()
		}
	}
	w.network.Close()
	time.Sleep(time.Hour)
}

// now returns the virtual time since the start of the test run.
func (w *world) now() time.Duration { return time.Since(w.start) }

// note appends an event to the log.
func (w *world) note(lock, format string, args ...any) {
	w.eventsMu.Lock()
	defer w.eventsMu.Unlock()
	w.events = append(w.events, event{at: w.now(), lock: lock, format: format, args: args})
}

// A client is a redlock.Client with its own clock and network links, like a separate process.
type client struct {
	*redlock.Client
	number      int
	clock       *clock.Skewed
	links       map[int]*simredis.Link // by master
	connections []redis.UniversalClient
}

// connect returns a new client. trips maps the index of each of its masters to the round-trip time,
// and configure may change the go-redis options.
func (w *world) connect(trips map[int]time.Duration, configure func(*redis.Options), opts ...redlock.Option) *client {
	return w.connectWith(withCoverage(redlock.New), trips, configure, opts...)
}

// A constructor is redlock.New, or newWithoutMessages.
type constructor func([]redis.UniversalClient, ...redlock.Option) (*redlock.Client, error)

// newWithoutMessages returns a client that cannot subscribe to messages, because a wrapper hides the
// [transport.Subscriber] methods of its masters.
func newWithoutMessages(connections []redis.UniversalClient, opts ...redlock.Option) (*redlock.Client, error) {
	var masters []transport.Master
	for i, connection := range connections {
		masters = append(masters, struct{ transport.Master }{transport.NewRedis(connection, i+1)})
	}
	return withCoverage(redlock.NewOver)(masters, opts...)
}

// connectWith is like connect, but creates the client with newClient.
func (w *world) connectWith(
	newClient constructor, trips map[int]time.Duration, configure func(*redis.Options), opts ...redlock.Option,
) *client {
	c := &client{number: len(w.clients), clock: clock.NewSkewed(clock.Runtime()), links: map[int]*simredis.Link{}}
	for i, master := range w.masters {
		if trip, listed := trips[i]; listed {
			c.links[i] = master.NewLink(trip)
			o := c.links[i].Options()
			configure(o)
			c.connections = append(c.connections, redis.NewClient(o))
		}
	}

	// withCoverage returns its argument, and records that the tests cover that part of the API.
	defaults := []redlock.Option{
		withCoverage(redlock.WithClock)(c.clock),
		withCoverage(redlock.WithRandom)(w.rng),
		redlock.WithOwner(c.String()),
	}
	var err error
	c.Client, err = newClient(c.connections, append(defaults, opts...)...)
	require.NoError(w, err)

	w.clients = append(w.clients, c)
	return c
}

func (c *client) String() string { return fmt.Sprint("client ", c.number) }

// warmUp opens a connection to each master, and loads the script. It overrides every client option
// that could make the call fail.
func (c *client) warmUp(ctx context.Context) error {
	const timeout = 10 * time.Second
	return c.Do(ctx, "warm-up of "+c.String(), noWork,
		redlock.WithExclusive(), redlock.WithTTL(2*timeout), redlock.WithAutoExtend(2*timeout), redlock.WithMinHold(0),
		redlock.WithMasterTimeout(timeout), redlock.WithRejoinDelay(0), redlock.WithFenceRetention(time.Hour))
}

// sleep waits for d, and returns false if ctx is done first.
func sleep(ctx context.Context, d time.Duration) bool { return clock.Runtime().Sleep(ctx, d) == nil }

// An rng is a seeded random number generator that is safe for concurrent use.
type rng struct {
	mu     sync.Mutex
	random *rand.Rand
}

func newRNG(seed uint64) *rng { return &rng{random: rand.New(rand.NewPCG(seed, 1))} }

// intn returns a number in [0, n).
func (r *rng) intn(n int) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.random.IntN(n)
}

// upTo returns a duration in [0, most].
func (r *rng) upTo(most time.Duration) time.Duration { return time.Duration(r.intn(int(most) + 1)) }

// percent returns true with the given chance.
func (r *rng) percent(chance int) bool { return r.intn(100) < chance }

// oneOf returns one of the values at random. Repeating a value makes it more likely.
func oneOf[T any](r interface{ intn(int) int }, values ...T) T { return values[r.intn(len(values))] }

// Read implements io.Reader, for redlock.WithRandom.
func (r *rng) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(r.intn(256))
	}
	return len(p), nil
}
