package soak

import (
	"fmt"
	"os"
	"runtime"
	"strings"
)

// A Footprint is a snapshot of this process's resource usage.
type Footprint struct {
	Goroutines int
	Files      int    // open files, or -1 if the system does not report them
	Heap       uint64 // bytes
}

// measureFootprint returns the current footprint. If collect is true, it runs the garbage collector
// first; otherwise the heap size includes garbage.
func measureFootprint(collect bool) Footprint {
	if collect {
		runtime.GC()
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	f := Footprint{Goroutines: runtime.NumGoroutine(), Files: -1, Heap: m.HeapAlloc}
	if open, err := os.ReadDir("/proc/self/fd"); err == nil {
		f.Files = len(open) - 1 // exclude the descriptor used by ReadDir
	}
	return f
}

func (f Footprint) String() string {
	files := "?"
	if f.Files >= 0 {
		files = fmt.Sprint(f.Files)
	}
	return fmt.Sprintf("%d goroutines, %s files, %.1f MB", f.Goroutines, files, float64(f.Heap)/(1<<20))
}

// heapSlack is the number of bytes by which the heap may exceed twice its earlier size.
const heapSlack = 20 << 20

// allowedGrowth returns how much a goroutine or file count may increase. The counts fluctuate
// because clients occasionally open long-lived connections, and have fewer while a master is down.
func allowedGrowth(from int) int { return max(50, from/2) }

// Growth describes any excessive growth in f relative to an earlier footprint. It returns "" if f
// is within limits.
func (f Footprint) Growth(since Footprint) string {
	var growth []string
	if more := f.Goroutines - since.Goroutines; more > allowedGrowth(since.Goroutines) {
		growth = append(growth, fmt.Sprintf("%d more goroutines", more))
	}
	if more := f.Files - since.Files; since.Files >= 0 && more > allowedGrowth(since.Files) {
		growth = append(growth, fmt.Sprintf("%d more open files", more))
	}
	if f.Heap > 2*since.Heap+heapSlack {
		growth = append(growth, fmt.Sprintf("%d bytes of heap (up from %d)", f.Heap, since.Heap))
	}
	return strings.Join(growth, ", ")
}
