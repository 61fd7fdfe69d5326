package check

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/chaos"
)

func TestJudgeFindsARepeatedValueExactlyWhenAnUpdateIsLost(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h, _ := drawHistory(t)
		v := Judge(h, Criteria{Guard: chaos.NoGuard, Reached: true})
		if (v.LostUpdates > 0) != (v.Repeated > 0) {
			t.Fatalf("%d lost updates, %d values written twice: %v", v.LostUpdates, v.Repeated, h)
		}
	})
}

// drawHistory returns the history of a register without a guard, with random reads and writes.
func drawHistory(t *rapid.T) (h chaos.History, initial int) {
	w := rapid.SampledFrom(chaos.Workloads()).Draw(t, "workload")
	initial = w.Initial(5)
	r := chaos.NewRegister(chaos.NewMemory(chaos.NoGuard, initial), func(e chaos.Event) { h = append(h, e) })
	seen := map[string]chaos.Snapshot{}
	for range rapid.IntRange(1, 20).Draw(t, "operations") {
		client := rapid.SampledFrom([]string{"1", "2", "3"}).Draw(t, "client")
		base, known := seen[client]
		if !known || rapid.Bool().Draw(t, "read") {
			seen[client], _ = r.Read(client, 0)
		} else if next, more := w.Next(base.Value); more {
			seen[client], _ = r.Write(client, 0, base, next)
		}
	}
	return h, initial
}
