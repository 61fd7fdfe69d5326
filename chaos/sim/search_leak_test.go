//go:build !race

package sim

import (
	"runtime"
	"sync"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestSchedulesLeaveNoGoroutineAndNoMemory(t *testing.T) { assertSchedulesLeakNothing(t, 4_000) }

// assertSchedulesLeakNothing plays schedules of every scheme and fault. The heap must not grow after the first tenth.
func assertSchedulesLeakNothing(t *testing.T, schedules int) {
	t.Helper()
	before := runtime.NumGoroutine()
	cells := Cells(schemes.All(), Faults(), []chaos.Guard{chaos.GuardReadsWrites}, "")
	workers := runtime.GOMAXPROCS(0)
	runners := make([]Runner, workers)
	play := func(from, to int) {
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
	play(0, schedules/10)
	early := liveHeapBytes()
	play(schedules/10, schedules)
	late := liveHeapBytes()
	t.Logf("%d schedules: the heap has %d kB after a tenth of them, %d kB in the end", schedules, early>>10, late>>10)
	// A queue or a pool that grew with the schedules would be many times as large.
	if late > 2*early+1<<20 {
		t.Errorf("the heap has grown from %d to %d bytes", early, late)
	}
	for i := range runners {
		runners[i].Close()
	}
	testenv.NoMoreGoroutines(t, before)
}

// liveHeapBytes returns the size of all reachable objects.
func liveHeapBytes() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}
