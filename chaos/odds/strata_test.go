package odds

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/sim"
)

// checkStrata compares the weighted runs with runs whose fault comes long after the start of unconditioned arrivals.
func checkStrata(t *testing.T, n Numbers, row Row, f Fault, runs int) {
	var runner sim.Runner
	defer runner.Close()
	r, events := rand.New(rand.NewPCG(1, 2)), 0
	for range runs {
		l := n.newLoad(row, f, r)
		l.Jobs, l.At.Offset = n.Jobs(r), time.Duration(4*float64(n.jobTime())/math.Pow(1-n.load(), 2))
		if runner.RunLoad(l).TwoHolders {
			events++
		}
	}
	weighted, plain := mustSimulate(t, n, row, f, size{runs, 1000 * runs}).TwoHolders, sumOf(rareMiss, tally{1, events, runs})
	if !weighted.Overlaps(plain.Estimate) || events < 20 {
		t.Errorf("%s, %v: weighted %v, plain %v", n.Address(), f, weighted, plain)
	}
}

func TestStrataMatchRunsAtRandomMoments(t *testing.T) {
	checkStrata(t, mustParse(t, "lease=1s,work=300ms,rate=1.5/s,restart=10ms"), MastersRow(1), Restart, 300)
}
