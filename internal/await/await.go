// Package await provides helpers that wait for conditions and for concurrent work.
package await

import (
	"context"
	"errors"
	"sync"
	"time"
)

// Sleep waits for d. If ctx is done first, it returns the context's cause.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Until calls done immediately and then once per interval until it returns true. If ctx is done
// first, Until returns the context's cause.
func Until(ctx context.Context, interval time.Duration, done func() bool) error {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for !done() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// Each calls f concurrently for every item and returns the joined errors.
func Each[T any](items []T, f func(T) error) error {
	errs := make([]error, len(items))
	var running sync.WaitGroup
	for i, item := range items {
		running.Go(func() { errs[i] = f(item) })
	}
	running.Wait()
	return errors.Join(errs...)
}
