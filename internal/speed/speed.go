// Package speed measures how long concurrent callers take to acquire and release locks. It is used
// by redlock bench, peers bench and chaos run.
package speed

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// A Pair is one acquire-release cycle: it acquires a lock for caller, calls held, and releases the
// lock.
type Pair func(caller int, held func()) error

// Times records the latencies of successful pairs, in the order they ran.
type Times struct {
	Acquire, Release []time.Duration
	Err              error // error from a failed pair, if any
}

// Callers holds each caller's results from the most recent run.
type Callers []Times

// Run runs all callers concurrently and returns the elapsed time. Each caller repeats pair for as
// long as more returns true for its results so far. Run reuses the previous run's buffers, so it
// adds little to the allocations being measured.
func (cs Callers) Run(more func(Times) bool, pair Pair) time.Duration {
	start := time.Now()
	var running sync.WaitGroup
	for i, last := range cs {
		running.Go(func() {
			t := Times{Acquire: last.Acquire[:0], Release: last.Release[:0]}
			var acquired time.Time
			held := func() { acquired = time.Now() }
			for more(t) {
				asked := time.Now()
				if err := pair(i, held); err != nil {
					t.Err = err
					continue
				}
				t.Acquire = append(t.Acquire, acquired.Sub(asked))
				t.Release = append(t.Release, time.Since(acquired))
			}
			cs[i] = t
		})
	}
	running.Wait()
	return time.Since(start)
}

// AtLeast returns a condition for [Callers.Run] that keeps each caller running until it has
// completed the given number of pairs and d has elapsed since the call to AtLeast. A caller stops
// at its first error.
func AtLeast(pairs int, d time.Duration) func(Times) bool {
	end := time.Now().Add(d)
	return func(t Times) bool { return t.Err == nil && (len(t.Acquire) < pairs || time.Until(end) > 0) }
}

// Sum returns the combined results of all callers.
func (cs Callers) Sum() (sum Times) {
	for _, t := range cs {
		sum = Times{append(sum.Acquire, t.Acquire...), append(sum.Release, t.Release...), cmp.Or(sum.Err, t.Err)}
	}
	return sum
}

// Percentile returns the given percentile of values by the nearest-rank method. The slice must not
// be empty.
func Percentile[T cmp.Ordered](values []T, percent int) T {
	return slices.Sorted(slices.Values(values))[(len(values)*percent+99)/100-1] // +99 rounds up
}
