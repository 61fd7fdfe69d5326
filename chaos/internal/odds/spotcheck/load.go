package spotcheck

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/chaos/internal/odds"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/await"
	"github.com/quorumlock/quorumlock/redlock"
)

// A load runs the jobs for all lock names and detects when two of them overlap.
type load struct {
	holders []atomic.Int32 // current number of holders, per lock name
	broken  []atomic.Bool  // whether the name has had two holders since the last takeBroken

	cancel  context.CancelFunc
	workers sync.WaitGroup
}

func startLoad(ctx context.Context, n odds.Numbers, clients []*redlock.Client) *load {
	l := &load{holders: make([]atomic.Int32, n.Names), broken: make([]atomic.Bool, n.Names)}
	ctx, l.cancel = context.WithCancel(ctx)
	if n.Shape == odds.Leader {
		l.startLeaders(ctx, n, clients)
	} else {
		l.workers.Go(func() { l.startJobs(ctx, n, clients) })
	}
	return l
}

// startLeaders has every client lead each lock name for as long as it can. Start times are
// staggered so that a fault hits each name at a different point between extensions.
func (l *load) startLeaders(ctx context.Context, n odds.Numbers, clients []*redlock.Client) {
	for name := range n.Names {
		delay := rand.N(n.Lease / 3)
		for _, client := range clients {
			l.workers.Go(func() {
				for wait := delay; await.Sleep(ctx, wait) == nil; wait = redlock.DefaultRetryMin {
					l.do(ctx, client, name, clock.Forever)
				}
			})
		}
	}
}

// startJobs starts jobs at random times, each with a random lock name and client.
func (l *load) startJobs(ctx context.Context, n odds.Numbers, clients []*redlock.Client) {
	meanGap := float64(time.Second) / (n.Rate * float64(n.Names))
	next := time.Now()
	for await.Sleep(ctx, time.Until(next)) == nil {
		l.workers.Go(func() {
			client := clients[rand.IntN(len(clients))]
			l.do(ctx, client, rand.IntN(n.Names), n.Work)
		})
		next = next.Add(time.Duration(rand.ExpFloat64() * meanGap))
	}
}

// do runs one job under the lock and records whether it overlapped another. It ignores the client's
// error, because only observed overlaps count.
func (l *load) do(ctx context.Context, client *redlock.Client, name int, work time.Duration) {
	client.Do(ctx, fmt.Sprint("lock-", name), func(ctx context.Context, _ *redlock.Lock) error {
		if l.holders[name].Add(1) > 1 {
			l.broken[name].Store(true)
		}
		defer l.holders[name].Add(-1)
		return await.Sleep(ctx, work)
	})
}

// takeBroken returns the number of lock names that have had two holders since the previous call.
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
