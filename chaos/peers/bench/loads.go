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

// A load is what the clients of a contender do in one round. It returns at least one sample.
type load struct {
	clients      int
	callers      int // for whom each client opens connections beforehand
	warmUpRounds int // that do not count, because a client may open further connections only under this load
	run          func(ctx context.Context, clients []locker, interval time.Duration) (samples []float64, err error)
}

const (
	arrivalIntervals = 2 // in a round, because a 99th percentile needs many samples
	arrivalHold      = 5 * time.Millisecond
	mostCallers      = 64                     // at a time, or a slow machine would never catch up; the delay of further callers counts
	waiterSetup      = 150 * time.Millisecond // for a waiter to find the lock held and to subscribe
)

// nonstop lets the callers of each client repeat pairs. Its sample is the pairs per second of all.
func nonstop(n, callersOfEach int) load {
	return load{clients: n, callers: callersOfEach, run: func(ctx context.Context, clients []locker, interval time.Duration) ([]float64, error) {
		callers := make(speed.Callers, n*callersOfEach)
		took := callers.Run(speed.AtLeast(1, interval), func(caller int, held func()) error { return clients[caller%n].pair(ctx)(caller, held) })
		sum := callers.Sum()
		return []float64{float64(len(sum.Acquire)) / took.Seconds()}, sum.Err
	}}
}

// arrivals lets callers arrive by chance. Its samples are their times to acquire, in milliseconds.
func arrivals(perSecond float64) load {
	return load{clients: 1, callers: mostCallers, warmUpRounds: 1, run: func(ctx context.Context, clients []locker, interval time.Duration) ([]float64, error) {
		return arrive(clients[0].pair(ctx), perSecond, 0, func(planned time.Duration) bool {
			return planned < arrivalIntervals*interval && ctx.Err() == nil
		})
	}}
}

// arrive starts callers as a Poisson process, until more returns false for the time of the next one. It does not wait for earlier
// callers, and it counts from the planned arrival. Otherwise a slow contender would get less load, and hide its delays.
func arrive(pair speed.Pair, perSecond float64, seed uint64, more func(planned time.Duration) bool) (waitsMS []float64, err error) {
	timer, err := newTimer()
	if err != nil {
		return nil, err
	}
	defer timer.close()
	var mu sync.Mutex
	var callers errgroup.Group
	callers.SetLimit(mostCallers)
	gaps, start := rand.New(rand.NewPCG(seed, 0)), time.Now()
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

// handOvers passes locks from one client to another, while both also take other locks. Its samples are in milliseconds.
func handOvers(othersPerSecond float64) load {
	return load{clients: 2, callers: 16, run: func(ctx context.Context, clients []locker, interval time.Duration) (gapsMS []float64, err error) {
		busy, stop := context.WithCancel(ctx)
		var others errgroup.Group
		for i, client := range clients {
			others.Go(func() error {
				_, err := arrive(client.pair(ctx), othersPerSecond, uint64(i), func(time.Duration) bool { return busy.Err() == nil })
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
	}}
}

// handOver returns the time from the holder's call of the release to the waiter's grant.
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
	time.Sleep(waiterSetup + rand.N(waiterSetup/3)) // not in step with a waiter that polls
	released := time.Now()
	if err := errors.Join(release(), waiting.Wait()); err != nil {
		return 0, err
	}
	if granted.Before(released) {
		return 0, errors.New("the waiter got the lock before its release")
	}
	return granted.Sub(released), nil
}
