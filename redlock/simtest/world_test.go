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

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simredis"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

var must = testenv.NoError

func TestMain(m *testing.M) {
	logging.Disable()
	runtime.GOMAXPROCS(1)    // faster, and goroutines run in nearly the same order each time
	debug.SetGCPercent(1000) // each world begins with a collection
	os.Exit(m.Run())
}

// A world has masters and their clients, in one bubble of virtual time.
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

// An event is a line of the story. Its text is made only after a failure.
type event struct {
	at     time.Duration
	lock   string // "" if it concerns all
	format string
	args   []any
}

func (e event) String() string {
	return fmt.Sprintf("%9.4fs  %s", e.at.Seconds(), fmt.Sprintf(e.format, e.args...))
}

// inWorld runs f in a new world. No two tests may do so at the same time, because go-redis has one pool of timers for all its clients.
func inWorld(t *testing.T, seed uint64, masters int, f func(w *world)) {
	runtime.GC() // two collections empty that pool; a timer of another bubble would end the process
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

// end closes everything. A goroutine that is still there after an hour fails the test.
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

func (w *world) now() time.Duration { return time.Since(w.start) }

// note adds an event to the story.
func (w *world) note(lock, format string, args ...any) {
	w.eventsMu.Lock()
	defer w.eventsMu.Unlock()
	w.events = append(w.events, event{w.now(), lock, format, args})
}

// A client is one process.
type client struct {
	*redlock.Client
	number      int
	clock       *clock.Skewed
	links       map[int]*simredis.Link // by master
	connections []redis.UniversalClient
}

// connect returns a client of the masters that have a round trip. configure may change the options of go-redis.
func (w *world) connect(trips map[int]time.Duration, configure func(*redis.Options), opts ...redlock.Option) *client {
	return w.connectWith(use(redlock.New), trips, configure, opts...)
}

// A constructor is redlock.New, or newWithoutMessages.
type constructor func([]redis.UniversalClient, ...redlock.Option) (*redlock.Client, error)

// newWithoutMessages returns a client whose masters are not a [transport.Subscriber].
func newWithoutMessages(connections []redis.UniversalClient, opts ...redlock.Option) (*redlock.Client, error) {
	var masters []transport.Master
	for i, connection := range connections {
		masters = append(masters, struct{ transport.Master }{transport.NewRedis(connection, i+1)})
	}
	return use(redlock.NewOver)(masters, opts...)
}

func (w *world) connectWith(newClient constructor, trips map[int]time.Duration, configure func(*redis.Options), opts ...redlock.Option) *client {
	c := &client{number: len(w.clients), clock: clock.NewSkewed(clock.Runtime()), links: map[int]*simredis.Link{}}
	for i, master := range w.masters {
		if trip, listed := trips[i]; listed {
			c.links[i] = master.NewLink(trip)
			o := c.links[i].Options()
			configure(o)
			c.connections = append(c.connections, redis.NewClient(o))
		}
	}
	defaults := []redlock.Option{use(redlock.WithClock)(c.clock), use(redlock.WithRandom)(w.rng), redlock.WithOwner(c.String())}
	var err error
	c.Client, err = newClient(c.connections, append(defaults, opts...)...)
	must(w, err)
	w.clients = append(w.clients, c)
	return c
}

func (c *client) String() string { return fmt.Sprint("client ", c.number) }

// warmUp opens a connection to each master, and loads the script.
func (c *client) warmUp(ctx context.Context) error {
	const patience = 10 * time.Second
	return c.Do(ctx, "warm-up of "+c.String(), func(context.Context, *redlock.Lock) error { return nil },
		redlock.WithExclusive(), redlock.WithTTL(2*patience), redlock.WithAutoExtend(2*patience), redlock.WithMinHold(0),
		redlock.WithMasterTimeout(patience), redlock.WithRejoinDelay(0), redlock.WithFenceRetention(time.Hour))
}

// sleep reports whether d has passed before ctx has ended.
func sleep(ctx context.Context, d time.Duration) bool { return clock.Runtime().Sleep(ctx, d) == nil }

// rng are random numbers for several goroutines.
type rng struct {
	mu     sync.Mutex
	random *rand.Rand
}

func newRNG(seed uint64) *rng { return &rng{random: rand.New(rand.NewPCG(seed, 1))} }

func (d *rng) intn(n int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.random.IntN(n)
}

func (d *rng) upTo(most time.Duration) time.Duration { return time.Duration(d.intn(int(most) + 1)) }

func (d *rng) percent(chance int) bool { return d.intn(100) < chance }

func oneOf[T any](d interface{ intn(int) int }, values ...T) T { return values[d.intn(len(values))] }

// Read implements io.Reader, for the clients.
func (d *rng) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(d.intn(256))
	}
	return len(p), nil
}
