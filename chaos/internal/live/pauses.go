package live

import (
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/quorumlock/quorumlock/chaos/internal/check/figures"
	"github.com/quorumlock/quorumlock/redlock"
)

// MeasurePauses records how long this process is paused, first for d while idle and then for d
// while overloading all CPUs. It returns early if ctx is done.
func MeasurePauses(ctx context.Context, d time.Duration) (all []figures.Pauses) {
	for _, workers := range []int{0, 8 * runtime.GOMAXPROCS(0)} {
		working, stop := context.WithCancel(ctx)
		var load sync.WaitGroup
		for range workers {
			load.Go(func() { makeGarbage(working) })
		}
		p := watchPauses(ctx, d, time.Sleep)
		stop()
		load.Wait()
		p.Workers = workers
		all = append(all, p)
	}
	return all
}

// watchPauses sleeps in short ticks for d and counts any oversleep as a pause.
func watchPauses(ctx context.Context, d time.Duration, sleep func(time.Duration)) figures.Pauses {
	const tick = time.Millisecond
	p := figures.Pauses{Leases: []figures.Outlasted{
		{Lease: 100 * time.Millisecond},
		{Lease: time.Second},
		{Lease: redlock.DefaultTTL},
	}}
	for start := time.Now(); p.Watched < d && ctx.Err() == nil; {
		sleep(tick)
		now := time.Since(start)
		pause := now - p.Watched - tick
		p.Watched = now
		p.Longest = max(p.Longest, pause)
		for i, l := range p.Leases {
			if pause > l.Lease {
				p.Leases[i].Pauses++
			}
		}
	}
	return p
}

// makeGarbage continually reallocates a megabyte of objects that the garbage collector must scan.
func makeGarbage(ctx context.Context) {
	kept := make([]*[32]*int, 4096)
	for ctx.Err() == nil {
		for i := range kept {
			kept[i] = new([32]*int)
		}
	}
}
