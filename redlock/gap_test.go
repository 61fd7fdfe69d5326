package redlock_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/internal/inject"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// A busy lock passes directly from one of our clients to the next, so another library's clients
// would never find it free. To give them a chance, some releases leave a gap, which is a short
// time in which our clients do not take the lock; see package gap.

// A mixedFleet is a set of our clients that share one busy lock with the clients of another library.
type mixedFleet struct {
	clients int
	callers int           // per client
	pollers int           // clients of the other library, which retry after 50 to 250 ms, as redsync does
	work    time.Duration // with the lock
	rest    time.Duration // between two calls
}

// fleetRunTime is how long a fleet runs, in virtual time.
const fleetRunTime = 15 * time.Second

func TestAcquireLeavesAnotherLibraryItsShare(t *testing.T) {
	const ms = time.Millisecond
	fleets := map[string]mixedFleet{
		"equal numbers":    {clients: 3, callers: 1, pollers: 3, work: 100 * ms, rest: 50 * ms},
		"one poller":       {clients: 5, callers: 1, pollers: 1, work: 100 * ms},
		"one busy client":  {clients: 1, callers: 4, pollers: 2, work: 20 * ms},
		"many short holds": {clients: 8, callers: 1, pollers: 3, work: 10 * ms, rest: 50 * ms},
	}
	modes := map[string]struct {
		opts              []redlock.Option
		pollersStartAfter time.Duration
	}{
		// The pollers get the lock first, so our clients learn of them from their key.
		"default": {},
		// With this option, the pollers get their share even if the lock is busy before they start.
		"WithOtherLibraries": {opts: []redlock.Option{redlock.WithOtherLibraries()}, pollersStartAfter: time.Second},
	}
	for fleetName, fleet := range fleets {
		for modeName, mode := range modes {
			t.Run(fleetName+"/"+modeName, func(t *testing.T) {
				ours, theirs := fleet.run(t, mode.pollersStartAfter, mode.opts...)

				const onePerSecond = int32(fleetRunTime / time.Second)
				assert.GreaterOrEqual(t, ours, onePerSecond, "grants to our clients")
				assert.GreaterOrEqual(t, theirs, onePerSecond, "grants to the other library")
			})
		}
	}
}

func TestAcquireLeavesNoGapsWithoutAnotherLibrary(t *testing.T) {
	const noDelay = 0
	fleet := mixedFleet{clients: 3, callers: 1, work: 100 * time.Millisecond}

	grants, _ := fleet.run(t, noDelay)

	const tolerance = 5
	wantGrants := int32(fleetRunTime / fleet.work)
	assert.GreaterOrEqual(t, grants, wantGrants-tolerance)
}

// A gap lasts 300 ms, which is longer than most of these timeouts. A caller must stop waiting for the
// gap early enough to get the free lock.
func TestAcquireLeavesAGapInTimeForItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master := fake.New(1, new(sync.Mutex), time.Now)
		client, err := inject.NewOver([]transport.Master{master}, redlock.WithClock(clock.Runtime()))
		require.NoError(t, err)
		defer client.Close()
		// Once the client has seen this foreign key, it leaves gaps for the other library.
		master.Run(&transport.Request{Op: transport.OpAcquire, Name: "lock", Value: "poller", TTL: time.Second})
		timeouts := []time.Duration{2 * time.Second, 150 * time.Millisecond, 20 * time.Millisecond, time.Millisecond}

		// Only the first call has to wait for the foreign key. Every third call acquires a set of locks.
		for call := range 100 {
			ctx, cancel := context.WithTimeout(t.Context(), timeouts[call%len(timeouts)])
			var release func(context.Context) error
			if call%3 == 0 {
				all, err := client.AcquireAll(ctx, []string{"lock", "other"})
				require.NoError(t, err)
				release = all.Release
			} else {
				l, err := client.Acquire(ctx, "lock")
				require.NoError(t, err)
				release = l.Release
			}
			cancel()
			require.NoError(t, release(t.Context()))
			time.Sleep(70 * time.Millisecond) // so that the calls begin at different points of the gaps
		}
	})
}

// poll acts as one client of the other library until ctx is done, and returns its number of grants.
// mu guards the master.
func (f mixedFleet) poll(ctx context.Context, id int, master *fake.Master, mu *sync.Mutex) (grants int32) {
	const minPause, maxJitter = 50 * time.Millisecond, 200 * time.Millisecond
	random := rand.New(rand.NewPCG(uint64(id), 0))
	send := func(op transport.Op) bool {
		mu.Lock()
		defer mu.Unlock()
		r := &transport.Request{Op: op, Name: "lock", Value: fmt.Sprint("poller ", id), TTL: time.Minute}
		return master.Run(r).Status == transport.Done
	}

	for ctx.Err() == nil {
		if !send(transport.OpAcquire) {
			time.Sleep(minPause + time.Duration(random.Int64N(int64(maxJitter))))
			continue
		}
		time.Sleep(f.work)
		send(transport.OpRelease)
		grants++
		time.Sleep(minPause)
	}
	return grants
}

// call acts as one of our callers until ctx is done, and returns its number of grants.
func (f mixedFleet) call(ctx context.Context, client *redlock.Client) (grants int32) {
	work := func(context.Context, *redlock.Lock) error {
		time.Sleep(f.work)
		grants++
		return nil
	}
	for ctx.Err() == nil {
		client.Do(ctx, "lock", work) // a failure shows as a missing grant
		time.Sleep(f.rest)
	}
	return grants
}

// run runs the fleet, and returns how often each library was granted the lock.
func (f mixedFleet) run(t *testing.T, pollersStartAfter time.Duration, opts ...redlock.Option) (ours, theirs int32) {
	var granted, polled atomic.Int32
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		master := fake.New(1, &mu, time.Now)
		opts := append(opts, redlock.WithClock(clock.Runtime()))
		ctx, cancel := context.WithTimeout(t.Context(), fleetRunTime)
		defer cancel()

		var workers sync.WaitGroup
		for i := range f.pollers {
			workers.Go(func() {
				time.Sleep(pollersStartAfter)
				polled.Add(f.poll(ctx, i, master, &mu))
			})
		}

		time.Sleep(time.Millisecond) // so that pollers without a delay get the lock first
		for range f.clients {
			client, err := inject.NewOver([]transport.Master{master}, opts...)
			require.NoError(t, err)
			defer client.Close()
			for range f.callers {
				workers.Go(func() { granted.Add(f.call(ctx, client)) })
			}
		}
		workers.Wait()
	})
	return granted.Load(), polled.Load()
}
