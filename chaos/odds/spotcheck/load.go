package spotcheck

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/chaos/odds"
	"github.com/quorumlock/quorumlock/redlock"
)

const locks = 200

// A load has the jobs of all locks, and observes who is at work.
type load struct {
	inside [locks]atomic.Int32
	broken [locks]atomic.Bool

	cancel  context.CancelFunc
	workers sync.WaitGroup
}

func startLoad(ctx context.Context, n odds.Numbers, clients []*redlock.Client) *load {
	l := new(load)
	ctx, l.cancel = context.WithCancel(ctx)
	start := time.Now()
	for lock := range locks {
		seed := rand.Uint64()
		for number, client := range clients {
			l.workers.Go(func() {
				// All clients of a lock draw the same arrivals, and each takes its own.
				for next := n.Jobs(rand.New(rand.NewPCG(seed, 0))); ctx.Err() == nil; {
					if job := next(); job.Client == number && sleep(ctx, job.At-time.Since(start)) == nil {
						l.do(ctx, client, lock, n.Work)
					}
				}
			})
		}
	}
	return l
}

func (l *load) do(ctx context.Context, client *redlock.Client, lock int, work time.Duration) {
	client.Do(ctx, fmt.Sprint("lock-", lock), func(ctx context.Context, _ *redlock.Lock) error {
		if l.inside[lock].Add(1) > 1 {
			l.broken[lock].Store(true)
		}
		defer l.inside[lock].Add(-1)
		return sleep(ctx, work)
	}) // only the observer counts
}

// takeBroken returns the number of locks that have had two holders since the last call.
func (l *load) takeBroken() (broken int) {
	for i := range l.broken {
		if l.broken[i].Swap(false) {
			broken++
		}
	}
	return broken
}

func (l *load) stop() {
	l.cancel()
	l.workers.Wait()
}
