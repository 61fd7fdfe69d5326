package soak

import (
	"fmt"
	"os"
	"runtime"
	"strings"
)

// Footprint is what this process uses.
type Footprint struct {
	Goroutines int
	Files      int    // open; -1 if the system does not report them
	Heap       uint64 // bytes
}

// measureFootprint returns the footprint of this process. Garbage counts as heap unless it is collected first.
func measureFootprint(collect bool) Footprint {
	if collect {
		runtime.GC()
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	f := Footprint{Goroutines: runtime.NumGoroutine(), Files: -1, Heap: m.HeapAlloc}
	if open, err := os.ReadDir("/proc/self/fd"); err == nil {
		f.Files = len(open) - 1 // the folder itself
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

const moreHeap = 20 << 20 // bytes, beyond twice as much

// mayGrow returns how much a number of goroutines or files may grow. Clients sometimes open connections that they keep, and each
// has fewer of them while a master is down.
func mayGrow(from int) int { return max(50, from/2) }

// Growth describes how f exceeds an earlier footprint by more than a limit. It returns "" if it does not.
func (f Footprint) Growth(since Footprint) string {
	var growth []string
	if more := f.Goroutines - since.Goroutines; more > mayGrow(since.Goroutines) {
		growth = append(growth, fmt.Sprintf("%d goroutines more", more))
	}
	if more := f.Files - since.Files; since.Files >= 0 && more > mayGrow(since.Files) {
		growth = append(growth, fmt.Sprintf("%d open files more", more))
	}
	if f.Heap > 2*since.Heap+moreHeap {
		growth = append(growth, fmt.Sprintf("%d bytes of heap after %d", f.Heap, since.Heap))
	}
	return strings.Join(growth, ", ")
}
