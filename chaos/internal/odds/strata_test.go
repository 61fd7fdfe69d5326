package odds

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// checkStrata checks that stratified sampling is unbiased. The simulation samples only the risky
// moments, and weights them by their probability. Its estimate must match that of plain runs, in
// which jobs arrive at random and the fault occurs after a long warm-up.
func checkStrata(t *testing.T, n Numbers, row Row, fault Fault, runs int) {
	var runner sim.Runner
	defer runner.Close()
	random := rand.New(rand.NewPCG(1, 2))
	// The busier the lock, the longer its queue takes to reach a steady state.
	warmUp := time.Duration(4 * float64(n.jobTime()) / math.Pow(1-n.load(), 2))

	withTwoHolders := 0
	for range runs {
		load := n.newLoad(row, fault, random)
		load.Jobs = n.Jobs(random)
		load.At.Offset = warmUp
		outcome := runner.RunLoad(load)
		if outcome.TwoHolders {
			withTwoHolders++
		}
	}
	plain := sumOf(rareMiss, tally{weight: 1, events: withTwoHolders, runs: runs}) // a 99.99 % interval

	const simulationEventsPerRun = 1000
	budget := size{runs: runs, events: simulationEventsPerRun * runs}
	stratified := mustSimulate(t, n, row, fault, budget).TwoHolders

	assert.GreaterOrEqual(t, withTwoHolders, 20, "too few runs had two holders for a meaningful comparison")
	assert.True(t, stratified.Overlaps(plain.Estimate),
		"the intervals must overlap: stratified %v, plain %v", stratified, plain)
}

func TestStrataMatchRunsAtRandomMoments(t *testing.T) {
	const runs = 300
	n := mustParse(t, "lease=1s,work=300ms,rate=2/s")

	checkStrata(t, n, MastersRow(1), ClockJump, runs)
}
