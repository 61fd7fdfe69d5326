package main

import (
	"context"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
)

const brokenName = "a broken lock"

// requestBrokenLock makes the client repeatedly request, in the background, a lock whose counters
// are not numbers. The masters reject these requests with an error, and some of them share a batch
// with the client's regular requests.
func (w *watch) requestBrokenLock() {
	w.env.Clock.AfterFunc(0, func() {
		for master := range masterCount {
			w.env.Redis.Do(context.Background(), master, "SET", transport.CounterKey(brokenName), "no number")
		}
		// Use two callers, because a batch collects the requests made during the previous batch.
		for range 2 {
			w.env.Clock.AfterFunc(0, func() {
				for {
					w.client.TryAcquire(context.Background(), brokenName)
					w.env.Clock.Sleep(context.Background(), w.upTo(10*time.Millisecond))
				}
			})
		}
	})
}
