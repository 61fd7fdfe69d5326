package check

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/chaos"
)

// The register marks lost updates itself, whereas Judge finds repeated values by comparing writes.
// Each count therefore checks the other.
func TestJudgeFindsARepeatedValueExactlyWhenAnUpdateIsLost(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		history, _ := drawHistory(t)

		verdict := Judge(history, Criteria{Guard: chaos.NoGuard, Reached: true})

		if verdict.LostUpdates > 0 {
			require.Positive(t, verdict.Repeated, "history:\n%v", history)
		} else {
			require.Zero(t, verdict.Repeated, "history:\n%v", history)
		}
	})
}

// drawHistory generates the history of three clients that read and write an unguarded register in
// random order. It also returns the register's initial value.
func drawHistory(t *rapid.T) (history chaos.History, initial int) {
	const itemsInStock, noToken = 5, 0
	workload := rapid.SampledFrom(chaos.Workloads()).Draw(t, "workload")
	initial = workload.Initial(itemsInStock)
	record := func(e chaos.Event) { history = append(history, e) }
	register := chaos.NewRegister(chaos.NewMemory(chaos.NoGuard, initial), record)

	lastSeen := map[string]chaos.Snapshot{} // by client
	for range rapid.IntRange(1, 20).Draw(t, "operations") {
		client := rapid.SampledFrom([]string{"1", "2", "3"}).Draw(t, "client")
		base, hasRead := lastSeen[client]
		if !hasRead || rapid.Bool().Draw(t, "read") {
			lastSeen[client], _ = register.Read(chaos.Caller{Client: client, Token: noToken})
		} else if next, more := workload.Next(base.Value); more {
			lastSeen[client], _ = register.Write(chaos.Caller{Client: client, Token: noToken}, base, next)
		}
	}
	return history, initial
}
