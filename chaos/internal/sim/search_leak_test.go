//go:build !race

package sim

import (
	"runtime"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/internal/testing/tier"
)

func TestSchedulesLeaveNoGoroutineAndNoMemory(t *testing.T) {
	assertSchedulesLeakNothing(t, tier.Size(1_000, 4_000))
}

// assertSchedulesLeakNothing runs the given number of schedules, spread over every scheme and fault.
// The heap must stop growing after the first tenth, and no goroutine may outlive the runners.
func assertSchedulesLeakNothing(t *testing.T, schedules int) {
	t.Helper()
	goroutinesBefore := runtime.NumGoroutine()
	cells := Cells(schemes.All(), Faults(), []chaos.Guard{chaos.GuardReadsWrites}, randomWorkloads)
	workers := runtime.GOMAXPROCS(0)
	runners := make([]Runner, workers)
	// runSchedules runs the seeds in [from, to), which it deals out to the runners in turn.
	runSchedules := func(from, to int) {
		var group sync.WaitGroup
		for w := range runners {
			group.Go(func() {
				for i := from + w; i < to; i += workers {
					c := cells[i%len(cells)]
					runners[w].Run(c.Scheme, c.Draw(uint64(i)), nil)
				}
			})
		}
		group.Wait()
	}

	runSchedules(0, schedules/10) // warms up the runners
	early := liveHeapBytes()
	runSchedules(schedules/10, schedules)
	late := liveHeapBytes()

	// A queue or pool that grew with each schedule would be many times as large by now.
	const slack = 1 << 20 // 1 MiB
	t.Logf("heap: %d kB after a tenth of the schedules, and %d kB at the end", early>>10, late>>10)
	assert.LessOrEqual(t, late, 2*early+slack, "the heap keeps growing")

	for i := range runners {
		runners[i].Close()
	}
	testenv.NoMoreGoroutines(t, goroutinesBefore)
}

// liveHeapBytes returns the size of all reachable objects.
func liveHeapBytes() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}
