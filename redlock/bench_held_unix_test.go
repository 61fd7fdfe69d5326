//go:build unix

package redlock_test

import (
	"context"
	"fmt"
	"runtime"
	"runtime/metrics"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
)

// BenchmarkHeld holds many locks on five local servers, with the default TTL and automatic extension.
// It reports the CPU time of an extension in the client and on all masters together, and the ratio of
// their sum to a plain, batched extension of the same keys. Run it with -benchtime 1x.
func BenchmarkHeld(b *testing.B) {
	for _, n := range []int{1_000, 100_000} {
		b.Run(fmt.Sprint("locks=", n), func(b *testing.B) {
			c := startServers(b, 5)
			var extended, lost atomic.Int64
			locks := c.directClient(redlock.WithAutoExtend(time.Hour), redlock.WithTrace(&redlock.Trace{
				Extended: func(string, time.Time) { extended.Add(1) },
			}))
			held := acquireMany(b, locks, n)

			var goroutines, memory uint64
			before, extendedBefore := c.cpuTime(), extended.Load()
			for b.Loop() {
				for start := time.Now(); time.Since(start) < redlock.DefaultTTL; time.Sleep(20 * time.Millisecond) {
					goroutines = max(goroutines, uint64(runtime.NumGoroutine()))
					memory = max(memory, memoryInUse())
				}
			}
			ours := c.cpuTime().per(before, extended.Load()-extendedBefore)
			for _, l := range held {
				if l.Err() != nil {
					lost.Add(1)
				}
			}
			locks.Close()
			plain := c.extendPlainly(held)

			b.ReportMetric(0, "ns/op")
			b.ReportMetric(ours.client, "client-µs")
			b.ReportMetric(ours.masters, "masters-µs")
			b.ReportMetric(plain.client, "plain-client-µs")
			b.ReportMetric(plain.masters, "plain-masters-µs")
			b.ReportMetric((ours.client+ours.masters)/(plain.client+plain.masters), "x-plain")
			b.ReportMetric(float64(goroutines), "goroutines")
			b.ReportMetric(float64(memory)/1e6, "MB")
			b.ReportMetric(float64(lost.Load()), "lost")
		})
	}
}

// acquireMany acquires n locks as fast as it can, so that their extensions are due in bursts.
func acquireMany(b *testing.B, locks *redlock.Client, n int) []*redlock.Lock {
	const callers = 250
	held := make([]*redlock.Lock, n)
	var running sync.WaitGroup
	for caller := range callers {
		running.Go(func() {
			for i := caller; i < n; i += callers {
				l, err := locks.Acquire(context.Background(), fmt.Sprint("held:", i), redlock.WithMaxWait(time.Minute))
				if !assert.NoError(b, err) {
					return
				}
				held[i] = l
			}
		})
	}
	running.Wait()
	require.False(b, b.Failed())
	return held
}

// extendPlainly extends a key for each lock as a lock without tokens would: one script call checks and
// renews a batch of them. It returns the cost of one extension.
func (c *cluster) extendPlainly(held []*redlock.Lock) cpuTime {
	const batchSize, extensions, value = 256, 200_000, "a value of about the length that a lock has"
	const script = `for _, key in ipairs(KEYS) do
		if redis.call('GET', key) == ARGV[1] then redis.call('PEXPIRE', key, ARGV[2]) else redis.call('SET', key, ARGV[1]) end
	end return 1`
	var keys []string
	for _, l := range held {
		keys = append(keys, "plain:"+l.Name())
	}
	extendAll := func() {
		var running sync.WaitGroup
		for _, master := range c.direct {
			running.Go(func() {
				for batch := range slices.Chunk(keys, batchSize) {
					assert.NoError(c.t, redis.NewScript(script).Run(context.Background(), master, batch, value, 60_000).Err())
				}
			})
		}
		running.Wait()
	}
	extendAll() // sets the keys
	runtime.GC()
	before := c.cpuTime()
	for range extensions / len(keys) {
		extendAll()
	}
	return c.cpuTime().per(before, extensions)
}

// A cpuTime is the time that this process and the masters have used, in microseconds.
type cpuTime struct{ client, masters float64 }

// per returns the time used since before, for each of n operations.
func (t cpuTime) per(before cpuTime, n int64) cpuTime {
	return cpuTime{(t.client - before.client) / float64(n), (t.masters - before.masters) / float64(n)}
}

func (c *cluster) cpuTime() (t cpuTime) {
	var usage syscall.Rusage
	require.NoError(c.t, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	t.client = float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e3
	for _, master := range c.direct {
		info := master.InfoMap(context.Background(), "cpu")
		for _, field := range []string{"used_cpu_user", "used_cpu_sys"} {
			seconds, err := strconv.ParseFloat(info.Item("CPU", field), 64)
			require.NoError(c.t, err)
			t.masters += seconds * 1e6
		}
	}
	return t
}

// memoryInUse returns the bytes that the process has taken from the system and not returned.
func memoryInUse() uint64 {
	samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64() - samples[1].Value.Uint64()
}
