package redlock_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos/masters"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/quorum"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// BenchmarkPair times an acquire and its release on five local redis-servers, and in the same run the bare bound: the
// same number of SET NX PX and then of DEL, sent to each of five masters as one pipeline, of which the third reply
// counts. ns/op is the pair's, by wall clock over all callers; "bound-ns/op" the bound's; "x-bound" their ratio.
func BenchmarkPair(b *testing.B) {
	if _, ok := testenv.RedisServer(b); !ok {
		return
	}
	clients := benchMasters(b)
	// A busy machine makes a benchmark slow; it should not make it fail.
	locks, err := redlock.New(clients, redlock.WithMasterTimeout(5*time.Second))
	must(b, err)
	for _, callers := range []int{1, 128} {
		b.Run(fmt.Sprintf("callers=%d", callers), func(b *testing.B) {
			b.ReportAllocs()
			pairs(b, locks, callers, b.N) // once unmeasured, so that connections and scripts are there
			b.ResetTimer()
			pairs(b, locks, callers, b.N)
			took := b.Elapsed()
			b.StopTimer()

			start := time.Now()
			for done := 0; done < b.N; done += callers {
				bound(b, clients, min(callers, b.N-done))
			}
			boundTook := time.Since(start)
			b.ReportMetric(float64(boundTook.Nanoseconds())/float64(b.N), "bound-ns/op")
			b.ReportMetric(float64(took)/float64(boundTook), "x-bound")
		})
	}
}

// benchMasters starts five masters and returns a go-redis client of each.
func benchMasters(b *testing.B) (clients []redis.UniversalClient) {
	all, err := masters.Start(b.Context(), masters.Config{Kind: masters.ProcessForBenchmarks, N: 5, Dir: b.TempDir()})
	must(b, err)
	for _, master := range all {
		b.Cleanup(func() { master.Close() })
		clients = append(clients, open(b, redis.Options{Addr: master.Addr()}))
	}
	return clients
}

// pairs makes n pairs, each caller with a lock of its own.
func pairs(b *testing.B, locks *redlock.Client, callers, n int) {
	var left atomic.Int64
	left.Store(int64(n))
	var wg sync.WaitGroup
	for caller := range callers {
		wg.Go(func() {
			name := fmt.Sprintf("bench-%d", caller)
			for left.Add(-1) >= 0 {
				l, err := locks.Acquire(context.Background(), name)
				if err != nil {
					b.Error(err)
					return
				}
				if err := l.Release(context.Background()); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
}

// BenchmarkHandOver times how a lock passes from one waiter to the next on five local redis-servers. Each holder keeps it for 20 ms. The
// waiters share two clients or have one each, and are woken or poll. The bare bound is a PING to all masters, after a pause as long, of
// which the third reply counts. "hand-over-ns" is from the call of Release to the next grant, "p50-ns" its median, "x-bound" the median's
// ratio to the bound's, "changes" the part of the hand-overs that went from one client to another.
func BenchmarkHandOver(b *testing.B) {
	if _, ok := testenv.RedisServer(b); !ok {
		return
	}
	clients := benchMasters(b)
	for _, how := range []struct {
		name             string
		callers, clients int
		polling          bool
	}{
		{"waiters=50", 50, 2, false},
		{"waiters=50,polling", 50, 2, true},
		{"waiters=50,clients=50", 50, 50, false},
		{"waiters=50,clients=50,polling", 50, 50, true},
		{"waiters=2", 2, 2, false},
		{"waiters=2,polling", 2, 2, true},
	} {
		b.Run(how.name, func(b *testing.B) {
			var locks []*redlock.Client
			for range how.clients {
				var over []transport.Master
				for i, client := range clients {
					over = append(over, transport.NewRedis(client, i+1))
					if how.polling {
						over[i] = struct{ transport.Master }{over[i]} // which hides that it can wake
					}
				}
				client, err := redlock.NewOver(over, redlock.WithMasterTimeout(5*time.Second))
				must(b, err)
				defer client.Close()
				locks = append(locks, client)
			}
			relay(b, locks, how.callers, 50) // so that connections and scripts are there
			b.ResetTimer()
			took, changes := relay(b, locks, how.callers, b.N)
			b.StopTimer()

			var pings []time.Duration
			for range min(b.N, 100) {
				time.Sleep(work)
				start := time.Now()
				ping(b, clients)
				pings = append(pings, time.Since(start))
			}
			slices.Sort(pings)
			bound := float64(pings[len(pings)/2])
			var sum time.Duration
			for _, t := range took {
				sum += t
			}
			slices.Sort(took)
			median := float64(took[len(took)/2])
			b.ReportMetric(0, "ns/op") // which is the 20 ms, most of all
			b.ReportMetric(float64(sum)/float64(len(took)), "hand-over-ns")
			b.ReportMetric(median, "p50-ns")
			b.ReportMetric(bound, "bound-ns")
			b.ReportMetric(median/bound, "x-bound")
			b.ReportMetric(float64(changes)/float64(len(took)), "changes")
		})
	}
}

// work is how long each holder keeps the lock. Meanwhile the others queue.
const work = 20 * time.Millisecond

// relay has callers pass a lock on n times; it returns how long each hand-over took, and how many went from one
// client to another.
func relay(b *testing.B, locks []*redlock.Client, callers, n int) (took []time.Duration, changes int) {
	took = make([]time.Duration, 0, n)
	var released time.Time // these are guarded by the lock
	var last *redlock.Client
	passedOn := make(chan struct{})
	var wg sync.WaitGroup
	for caller := range callers {
		wg.Go(func() {
			client := locks[caller%len(locks)]
			for over := false; !over; {
				l, err := client.Acquire(context.Background(), "relay")
				if err != nil {
					b.Error(err)
					return
				}
				if last != nil && len(took) < n {
					took = append(took, time.Since(released))
					if last != client {
						changes++
					}
				}
				close(passedOn)
				next := make(chan struct{})
				passedOn = next
				over = len(took) == n
				time.Sleep(work)
				last, released = client, time.Now()
				if err := l.Release(context.Background()); err != nil {
					b.Error(err)
					return
				}
				if !over {
					<-next // or this caller would queue again first, and no other would be seen to wait
				}
			}
		})
	}
	wg.Wait()
	return took, changes
}

// ping waits for the third reply of five.
func ping(b *testing.B, clients []redis.UniversalClient) {
	answers := 0
	for _, err := range quorum.Ask(context.Background(), len(clients), func(i int, answer func(error)) {
		go func() { answer(clients[i].Ping(context.Background()).Err()) }()
	}) {
		if err != nil {
			b.Fatal(err)
		}
		if answers++; answers == 3 {
			break
		}
	}
}

// bound makes n pairs in two round trips.
func bound(b *testing.B, clients []redis.UniversalClient, n int) {
	ctx := context.Background()
	third := func(queue func(p redis.Pipeliner, key string)) {
		answers := 0
		for _, err := range quorum.Ask(ctx, len(clients), func(i int, answer func(error)) {
			go func() {
				_, err := clients[i].Pipelined(ctx, func(p redis.Pipeliner) error {
					for k := range n {
						queue(p, fmt.Sprintf("bound-%d", k))
					}
					return nil
				})
				answer(err)
			}()
		}) {
			if err != nil {
				b.Fatal(err)
			}
			if answers++; answers == 3 {
				break
			}
		}
	}
	third(func(p redis.Pipeliner, key string) {
		p.SetArgs(ctx, key, "value", redis.SetArgs{TTL: 10 * time.Second})
	})
	third(func(p redis.Pipeliner, key string) { p.Del(ctx, key) })
}
