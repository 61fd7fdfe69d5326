package sim

import (
	"runtime/debug"
	"sync/atomic"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
)

// BenchmarkSchedules runs schedules with three clients of redlock and five masters, on all cores.
func BenchmarkSchedules(b *testing.B) {
	cell := Cell{
		Scheme:   schemeNamed(b, "redlock"),
		Fault:    faultNamed(b, "client-pause"),
		Guard:    chaos.GuardReadsWrites,
		Workload: chaos.Counter,
	}
	// Collect garbage as rarely as the search does, because most memory is soon garbage.
	defer debug.SetGCPercent(debug.SetGCPercent(1000))
	b.ReportAllocs()

	var events atomic.Int64
	b.RunParallel(func(pb *testing.PB) {
		var r Runner
		defer r.Close()

		sum := 0
		for seed := uint64(0); pb.Next(); seed++ {
			plan := cell.Draw(seed)
			plan.Clients, plan.Rounds, plan.Work = 3, 1, 0
			sum += r.Run(cell.Scheme, plan, nil).Events
		}
		events.Add(int64(sum))
	})

	b.ReportMetric(float64(events.Load())/float64(b.N), "events/op")
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "schedules/s")
}
