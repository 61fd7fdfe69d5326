package odds

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"

	"golang.org/x/sync/errgroup"

	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// A Check is the result of comparing a formula with simulated runs of the real client.
type Check struct {
	Row   Row
	Fault Fault
	Risk  Risk

	TwoHolders Chance // per lock name
	DoubleRuns Chance // mean per lock name; Events counts the runs with at least one double run
	Agrees     bool   // the runs revealed neither an underestimate nor a broken guarantee
}

// A size limits the runs in a stratum, although at least minRuns are always made. It counts
// simulation events rather than elapsed time, so that every machine executes the same runs.
type size struct{ runs, events int }

var usualSize = size{runs: 2000, events: 120_000}

const (
	minRuns     = 3
	setupEvents = 20   // approximate cost of creating a simulated world, in events
	rareMiss    = 1e-4 // maximum probability that a check fails by chance
)

// These limits bound a simulation's running time and memory use.
const (
	maxClients      = 200
	maxLeasesPerJob = 3000
	maxJobsPerRun   = 20_000
	maxEventsPerRun = 1_000_000
)

// Simulate checks every figure in the table against the simulation, using all CPU cores. It returns
// a [*FieldError] if the inputs are too large to simulate.
func Simulate(ctx context.Context, n Numbers) ([]Check, error) {
	var checks []Check
	for f := range faultCount {
		for _, r := range n.rows() {
			checks = append(checks, Check{Row: r, Fault: f})
		}
		if f == Cut {
			row := minReplicasSentinel()
			row.Name += ", min-replicas"
			checks = append(checks, Check{Row: row, Fault: f})
		}
	}
	for _, c := range checks {
		if err := n.checkSize(c.Row, c.Fault); err != nil {
			return nil, err
		}
	}
	workers, ctx := errgroup.WithContext(ctx)
	workers.SetLimit(runtime.GOMAXPROCS(0))
	for i, c := range checks {
		workers.Go(func() (err error) {
			checks[i], err = SimulateCell(ctx, n, c.Row, c.Fault)
			return err
		})
	}
	return checks, workers.Wait()
}

// SimulateCell is like [Simulate] but checks only the figure for row r and fault f.
func SimulateCell(ctx context.Context, n Numbers, r Row, f Fault) (Check, error) {
	return n.simulate(ctx, r, f, usualSize)
}

// checkSize returns an error if the runs for r and f would be too large to simulate.
func (n Numbers) checkSize(r Row, f Fault) error {
	const tooLarge = "too large to simulate, although the formulas still apply: "
	switch span := n.aftermath(r, f); {
	case n.Clients > maxClients:
		return refuse("clients", tooLarge+"use at most %d", maxClients)
	case n.Shape != Leader && n.Work > maxLeasesPerJob*n.Lease:
		return refuse("work", tooLarge+"%s lasts more than %d leases of %s",
			Duration(n.Work), maxLeasesPerJob, Duration(n.Lease))
	case n.Shape != Leader && n.Rate*(n.hold()+span).Seconds() > maxJobsPerRun:
		return refuse("rate", tooLarge+"when %s, one run has %s jobs, but the limit is %d. Use a shorter fault or fewer jobs",
			wordings[f].event, Count(n.Rate*(n.hold()+span).Seconds()), maxJobsPerRun)
	}
	return nil
}

// simulate estimates the risk that fault f poses to the lock in row r, using stratified sampling,
// and compares the estimate with the formula.
func (n Numbers) simulate(ctx context.Context, r Row, f Fault, size size) (Check, error) {
	if err := n.checkSize(r, f); err != nil {
		return Check{}, err
	}
	var runner sim.Runner
	defer runner.Close()
	var broken, doubled []tally
	lostUpdate, sameToken := false, false
	for _, s := range n.strata(r, f) {
		t := tally{weight: s.weight}
		doubleRuns := 0
		for events := 0; t.runs < minRuns || t.runs < size.runs && events < size.events; t.runs++ {
			if ctx.Err() != nil {
				return Check{}, context.Cause(ctx)
			}
			random := rand.New(rand.NewPCG(n.Seed, mix(t.runs)))
			o := runner.RunLoad(s.draw(random))
			if o.Events >= maxEventsPerRun {
				return Check{}, refuse("numbers", "too large to simulate, although the formulas still apply: when %s, one run has more than %d events. "+
					"Use a shorter fault or fewer clients", wordings[f].event, maxEventsPerRun)
			}
			events += o.Events + setupEvents
			doubleRuns += o.DoubleRuns
			lostUpdate, sameToken = lostUpdate || o.LostUpdate, sameToken || o.SameToken
			t.events += min(o.DoubleRuns, 1)
		}
		broken = append(broken, t)
		// A run can have several double runs, so scale by their mean number per run that had any.
		t.weight *= float64(max(doubleRuns, 1)) / float64(max(t.events, 1))
		doubled = append(doubled, t)
	}
	c := Check{
		Row:        r,
		Fault:      f,
		Risk:       n.Risk(r, f),
		TwoHolders: sumOf(usualMiss, broken...),
		DoubleRuns: sumOf(usualMiss, doubled...),
	}
	c.TwoHolders.Estimate = Estimate{
		Value: min(c.TwoHolders.Value, 1),
		Low:   min(c.TwoHolders.Low, 1),
		High:  min(c.TwoHolders.High, 1),
	}
	c.Agrees = c.Risk.Allows(sumOf(rareMiss, doubled...).Estimate) &&
		!lostUpdate && !(sameToken && n.keepsTokensApart(r, f))
	return c, nil
}

// mix spreads a run number across all 64 bits, because generators with similar seeds start with
// similar output. The multiplier is 2^64 divided by the golden ratio.
func mix(run int) uint64 { return uint64(run+1) * 0x9e3779b97f4a7c15 }

// Compare formats checks as a grid.
func (n Numbers) Compare(checks []Check) Grid {
	g := Grid{
		Title: "Double runs per 100 faults: formulas versus simulation",
		Lines: [][]string{{"fault", "lock", "formula", "simulation", "runs", "verdict"}},
		Notes: []string{fmt.Sprintf("Each run uses the real client. The runs sample only the risky moments and are weighted by their probability. "+
			"With few or no events, the table shows the upper limit of the 95 %% confidence interval, which does not prove safety. A formula is too low if the "+
			"runs show more than %d times its figure.", Tolerance)},
	}
	times := 100 * float64(n.Names)
	for _, c := range checks {
		verdict := "ok"
		if !c.Agrees {
			verdict = "TOO LOW"
		}
		g.Lines = append(g.Lines, []string{
			c.Fault.String(),
			c.Row.Name,
			c.Risk.text(times),
			c.DoubleRuns.text(times),
			fmt.Sprintf("%d of %d", c.DoubleRuns.Events, c.DoubleRuns.Runs),
			verdict,
		})
	}
	return g
}
