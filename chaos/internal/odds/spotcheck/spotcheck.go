// Package spotcheck validates some of the formulas in package odds against real servers. It is an
// implementation detail of the chaos harness.
//
// Many lock names share the same servers, each with its own jobs. A single fault therefore hits
// each name at a random point and yields one run per name.
package spotcheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/chaos/internal/odds"
	"github.com/quorumlock/quorumlock/internal/await"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
)

// Address holds the inputs common to all cases, in the format of [odds.Numbers.Address]. They are
// chosen to make violations frequent and waits short. The round trip approximates loopback.
const Address = "clients=4,round-trip=1ms,lag=0,restart=100ms,outage=6s,down-after=2s"

// A Case is one cell of the odds table for a particular workload.
type Case struct {
	Jobs   string // workload inputs, appended to Address
	Row    odds.Row
	Fault  odds.Fault
	Faults int // number of faults to inject in sequence, each on the next master
}

// Cases returns the cases to measure.
func Cases() []Case {
	const (
		busy    = "names=200,lease=4s,work=1s,rate=30/min"
		leaders = "names=200,lease=9s,shape=leader"
	)
	// The clients keep running, so they notice every restart, and the formulas predict no double run.
	return []Case{
		{busy, odds.MastersRow(1), odds.Restart, 2},
		{busy, odds.MastersRow(1), odds.ClockJump, 3},
		{busy, odds.SentinelRow(), odds.Cut, 1},
		{busy, odds.MastersRow(5), odds.Partition, 3},
		{busy, odds.MastersRow(3), odds.RollingRestart, 2},
		// Inject only one fault, because afterward all leaders extend at the same moment.
		{leaders, odds.MastersRow(1), odds.Restart, 1},
	}
}

// A Result holds the predicted and measured probability of two holders, per lock name and fault.
type Result struct {
	Formula odds.Risk
	Real    odds.Chance
	Restart time.Duration // mean measured restart time, used in the formula; 0 if no restarts
}

// maxOverestimate is the factor by which a prediction may exceed the measurement on real servers.
// It prevents a fault that had no effect from confirming a formula.
const maxOverestimate = 10

// Agrees reports whether the guarantee held or, for a formula, whether the prediction is close to
// the measurement. A prediction that is only an upper bound may be arbitrarily high.
func (r Result) Agrees() bool {
	if r.Formula.Basis == odds.Guarantee {
		return r.Real.Events == 0
	}
	tooHigh := r.Formula.Basis == odds.Formula && r.Formula.Chance > maxOverestimate*r.Real.Value
	return r.Real.Low <= odds.Tolerance*r.Formula.Chance && !tooHigh
}

// warmUp is the time allowed for the initially empty lock queues to reach a steady state.
const warmUp = 5 * time.Second

// Check measures c on fresh servers from pool and computes the corresponding prediction. If the
// servers restart too slowly to judge the formula, the error matches [masters.ErrUnsupported].
func (c Case) Check(ctx context.Context, pool *masters.Pool) (Result, error) {
	n, err := odds.ParseAddress(Address + "," + c.Jobs)
	if err != nil {
		return Result{}, err
	}
	r, err := c.measure(ctx, pool, n)
	if err != nil {
		return Result{}, fmt.Errorf("%s, %v: %w", c.Row.Name, c.Fault, err)
	}
	// Restarts take longer on a busy machine, which leaves the holder less time afterward.
	n.Restart = cmp.Or(r.Restart, n.Restart)
	r.Formula = n.Risk(c.Row, c.Fault)
	if c.restartsTooSlowly(n) {
		return r, masters.Unsupported("the machine was so busy that most jobs finished during the restart")
	}
	return r, nil
}

// restartsTooSlowly reports whether too few jobs outlast the restarts in n to judge c's formula. A
// job that has finished before the masters are back cannot run twice, whatever the client does.
func (c Case) restartsTooSlowly(n odds.Numbers) bool {
	switch {
	case n.Shape == odds.Leader:
		return false
	case c.Fault == odds.RollingRestart:
		return time.Duration(c.Row.Masters)*n.Restart > n.Work
	}
	return (c.Fault == odds.Restart || c.Fault == odds.Partition) && n.Restart > n.Work/2
}

// measure injects the case's fault repeatedly into real servers under load, and counts the locks
// that had two holders.
func (c Case) measure(ctx context.Context, pool *masters.Pool, n odds.Numbers) (_ Result, err error) {
	bed := &testbed{numbers: n}
	defer func() { err = errors.Join(err, bed.close()) }()
	if c.Row.Sentinel {
		err = bed.startGroup(ctx, pool)
	} else {
		err = bed.startMasters(ctx, pool, c.Row.Masters, c.Fault == odds.Partition)
	}
	if err != nil {
		return Result{}, err
	}
	load := startLoad(ctx, n, bed.clients)
	defer load.stop()
	if err := await.Sleep(ctx, warmUp); err != nil {
		return Result{}, err
	}
	if broken := load.takeBroken(); broken > 0 {
		return Result{}, fmt.Errorf("%d locks had two holders without a fault", broken)
	}
	events := 0
	for i := range c.Faults {
		if err := bed.inject(ctx, c.Fault, i); err != nil {
			return Result{}, err
		}
		events += load.takeBroken()
	}
	meanRestart := bed.down / time.Duration(max(bed.restarts, 1))
	return Result{
		Real:    odds.Observed(events, c.Faults*n.Names),
		Restart: meanRestart.Round(time.Millisecond),
	}, nil
}
