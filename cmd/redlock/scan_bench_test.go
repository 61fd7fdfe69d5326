//go:build unix

package main

import (
	"fmt"
	"runtime"
	"runtime/metrics"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
)

// BenchmarkScan times the subcommands that search five masters. The metric x-scan is the ratio to a bare SCAN of all
// masters at once, and commands/op and master-ms/op are the sums over the masters. Run it with -benchtime=1x.
func BenchmarkScan(b *testing.B) {
	// Each shape is a Lua statement that creates key number i, and about 100 locks or more in all.
	shapes := []struct{ name, create string }{
		{"foreign", `if i % (n / 100) < 2 then lock(i) else redis.call('SET', 'session:' .. i, string.rep('x', 60)) end`},
		{"counters", `if i % (n / 100) < 2 then lock(i) else lock(2 * i + 1) end`},
		{"held", `lock(i)`},
	}
	for _, keys := range []int{10_000, 100_000, 1_000_000} {
		for _, shape := range shapes {
			b.Run(fmt.Sprintf("keys=%d/%s", keys, shape.name), func(b *testing.B) {
				all := masterstest.Take(b, masters.Process, 5, masters.NoPersistence)
				for _, m := range all {
					fill(b, m, keys, shape.create)
				}
				for _, command := range []string{
					"list", "list order:12", "list --limit=100000", "doctor", "doctor --to-quorum=4",
				} {
					b.Run(command, func(b *testing.B) { benchmarkScan(b, all, strings.Fields(command)) })
				}
			})
		}
	}
}

func benchmarkScan(b *testing.B, all []*masters.Master, args []string) {
	start := time.Now()
	onEach(all, func(m *masters.Master) {
		for cursor, first := uint64(0), true; first || cursor != 0; first = false {
			var err error
			_, cursor, err = m.Client().Scan(b.Context(), cursor, "", 1000).Result()
			assert.NoError(b, err)
		}
	})
	baseline := time.Since(start)

	env := envWith(masterstest.URLs(all, "")...)
	commands, cpu := load(b, all)
	peak := watchMemory()
	for b.Loop() {
		got := execute(env, args...)
		require.LessOrEqual(b, got.status, exitWarning, got.stderr)
		require.NotRegexp(b, "reached --timeout|could not scan", got.stdout[max(0, len(got.stdout)-4096):])
	}
	b.ReportMetric(float64(peak())/1e6, "peak-MB")
	commandsAfter, cpuAfter := load(b, all)
	n := float64(b.N)
	b.ReportMetric((commandsAfter-commands)/n, "commands/op")
	b.ReportMetric((cpuAfter-cpu)*1000/n, "master-ms/op")
	b.ReportMetric(baseline.Seconds()*1000, "scan-ms")
	b.ReportMetric(b.Elapsed().Seconds()/n/baseline.Seconds(), "x-scan")
}

func onEach(all []*masters.Master, f func(*masters.Master)) {
	var wg sync.WaitGroup
	for _, m := range all {
		wg.Go(func() { f(m) })
	}
	wg.Wait()
}

// fill runs create for each i below n. In it, lock(i) creates a held lock's key if i is even, and its counter if not.
func fill(b *testing.B, m *masters.Master, n int, create string) {
	const step = 10_000
	script := `local n = tonumber(ARGV[3])
		local function lock(i)
			local name = 'order:' .. math.floor(i / 2)
			if i % 2 == 0 then redis.call('SET', name, ARGV[4], 'EX', 3600)
			else redis.call('SET', '{' .. name .. '}:fence', '1700000000000000', 'EX', 3600) end
		end
		for i = tonumber(ARGV[1]), tonumber(ARGV[2]) do ` + create + ` end return 1`
	for from := 0; from < n; from += step {
		masterstest.Do(b, m.Client(), "EVAL", script, 0, from, from+step-1, n, lockValue+" web:1")
	}
}

// load returns the commands that the masters have processed, and their CPU time in seconds.
func load(b *testing.B, all []*masters.Master) (commands, cpu float64) {
	for _, m := range all {
		info := m.Client().InfoMap(b.Context())
		number := func(section, key string) float64 {
			n, err := strconv.ParseFloat(info.Item(section, key), 64)
			require.NoError(b, err)
			return n
		}
		commands += number("Stats", "total_commands_processed")
		cpu += number("CPU", "used_cpu_user") + number("CPU", "used_cpu_sys")
	}
	return commands, cpu
}

// watchMemory samples the size of the heap until peak is called, which returns the largest sample in bytes.
func watchMemory() (peak func() uint64) {
	runtime.GC()
	result := make(chan uint64)
	go func() {
		sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
		for largest := uint64(0); ; {
			metrics.Read(sample)
			largest = max(largest, sample[0].Value.Uint64())
			select {
			case result <- largest:
				return
			case <-time.After(5 * time.Millisecond):
			}
		}
	}()
	return func() uint64 { return <-result }
}
