package bench

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quorumlock/quorumlock/internal/speed"
)

// A load is the work that a contender's clients perform in one round. Its run function returns at
// least one sample.
type load struct {
	clients      int
	callers      int  // number of callers that each client opens connections for in advance
	warmUpRounds int  // rounds to discard, since a client may open more connections under this load
	sharesLock   bool // all callers want one lock
	exceeds      bool // the load is more than a client can serve, so calls may fail; see excess.go
	run          func(ctx context.Context, clients []locker, interval time.Duration) (samples []float64, err error)
}

const (
	// arrivalIntervals is the number of intervals in a round of arrivals. A 99th percentile needs
	// many samples.
	arrivalIntervals = 2
	arrivalHold      = 5 * time.Millisecond
	// maxCallers limits concurrent callers; without it, a slow machine would never catch up. The
	// delay imposed on further callers counts toward their latency.
	maxCallers = 64
	// hotIntervals is the number of intervals in a round on a hot lock. The waiters need time to line up.
	hotIntervals = 2
	hotHold      = time.Millisecond
	// waiterSetup is the time allowed for a waiter to find the lock held and subscribe.
	waiterSetup = 150 * time.Millisecond
)

// tightLoop returns a load in which the callers of n clients acquire and release locks in a tight
// loop. Its only sample is the total number of acquire-release pairs per second.
func tightLoop(n, callersOfEach int) load {
	run := func(ctx context.Context, clients []locker, interval time.Duration) ([]float64, error) {
		callers := make(speed.Callers, n*callersOfEach)
		took := callers.Run(speed.AtLeast(1, interval), func(caller int, held func()) error {
			return clients[caller%n].pair(ctx)(caller, held)
		})
		sum := callers.Sum()
		return []float64{float64(len(sum.Acquire)) / took.Seconds()}, sum.Err
	}
	return load{clients: n, callers: callersOfEach, run: run}
}

// hotLock returns a load in which the callers of n clients all compete for one lock, and ask for it
// again as soon as they have released it. Its only sample is the number of grants per second.
func hotLock(n, callersOfEach int) load {
	run := func(ctx context.Context, clients []locker, interval time.Duration) ([]float64, error) {
		timer, err := newTimer() // only the holder uses it
		if err != nil {
			return nil, err
		}
		defer timer.close()
		round, end := context.WithCancel(ctx)
		defer end()
		name, start := newName(), time.Now()
		var mu sync.Mutex
		var grants int
		var took time.Duration
		hold := func() error {
			mu.Lock()
			defer mu.Unlock()
			if round.Err() != nil {
				return nil
			}
			if grants, took = grants+1, time.Since(start); took >= hotIntervals*interval {
				defer end() // rueidislock may never wake its last waiters
			}
			return timer.sleepUntil(time.Now().Add(hotHold))
		}
		var callers errgroup.Group
		for caller := range n * callersOfEach {
			callers.Go(func() (err error) {
				for err == nil && round.Err() == nil {
					var release func() error
					if release, err = clients[caller%n](round, name); err == nil {
						err = errors.Join(hold(), release())
					}
				}
				if round.Err() != nil { // the end of the round interrupts the calls
					return ctx.Err()
				}
				return err
			})
		}
		err = callers.Wait()
		return []float64{float64(grants) / took.Seconds()}, err
	}
	return load{clients: n, callers: callersOfEach, sharesLock: true, run: run}
}

// arrivals returns a load in which callers arrive at random. Its samples are their acquisition
// latencies in milliseconds.
func arrivals(perSecond float64) load {
	run := func(ctx context.Context, clients []locker, interval time.Duration) ([]float64, error) {
		return arrive(clients[0].pair(ctx), perSecond, 0, func(planned time.Duration) bool {
			return planned < arrivalIntervals*interval && ctx.Err() == nil
		})
	}
	return load{clients: 1, callers: maxCallers, warmUpRounds: 1, run: run}
}

// arrive starts callers as a Poisson process until more returns false for the next arrival time. It
// does not wait for earlier callers unless maxCallers of them are still running, and it measures
// latency from the scheduled arrival. Otherwise a slow contender would receive less load, which
// would hide its delays.
func arrive(pair speed.Pair, perSecond float64, seed uint64, more func(planned time.Duration) bool) (waitsMS []float64, err error) {
	timer, err := newTimer()
	if err != nil {
		return nil, err
	}
	defer timer.close()
	var mu sync.Mutex
	var callers errgroup.Group
	callers.SetLimit(maxCallers)
	gaps := rand.New(rand.NewPCG(seed, 0))
	start := time.Now()
	for planned := time.Duration(0); err == nil && more(planned); {
		arrival := start.Add(planned)
		err = timer.sleepUntil(arrival)
		callers.Go(func() error {
			return pair(0, func() {
				mu.Lock()
				waitsMS = append(waitsMS, milliseconds(time.Since(arrival)))
				mu.Unlock()
				time.Sleep(arrivalHold)
			})
		})
		planned += time.Duration(gaps.ExpFloat64() / perSecond * float64(time.Second))
	}
	err = errors.Join(err, callers.Wait())
	return waitsMS, err
}

// handOvers returns a load that passes locks from one client to another while both are also
// acquiring other locks. Its samples are the handover times in milliseconds.
func handOvers(othersPerSecond float64) load {
	run := func(ctx context.Context, clients []locker, interval time.Duration) (gapsMS []float64, err error) {
		busy, stop := context.WithCancel(ctx)
		var others errgroup.Group
		for i, client := range clients {
			others.Go(func() error {
				more := func(time.Duration) bool { return busy.Err() == nil }
				_, err := arrive(client.pair(ctx), othersPerSecond, uint64(i), more)
				return err
			})
		}
		for n := max(1, int(interval/waiterSetup)); n > 0 && err == nil; n-- {
			var gap time.Duration
			gap, err = handOver(ctx, clients[0], clients[1])
			gapsMS = append(gapsMS, milliseconds(gap))
		}
		stop()
		return gapsMS, errors.Join(err, others.Wait())
	}
	return load{clients: 2, callers: 16, run: run}
}

// handOver measures the time from the holder's release call until the waiter acquires the lock.
func handOver(ctx context.Context, holder, waiter locker) (time.Duration, error) {
	name := newName()
	release, err := holder(ctx, name)
	if err != nil {
		return 0, err
	}
	var granted time.Time
	var waiting errgroup.Group
	waiting.Go(func() error {
		release, err := waiter(ctx, name)
		if err != nil {
			return err
		}
		granted = time.Now()
		return release()
	})
	time.Sleep(waiterSetup + rand.N(waiterSetup/3)) // jitter avoids lockstep with a polling waiter
	released := time.Now()
	if err := errors.Join(release(), waiting.Wait()); err != nil {
		return 0, err
	}
	if granted.Before(released) {
		return 0, errors.New("the waiter got the lock before its release")
	}
	return granted.Sub(released), nil
}
