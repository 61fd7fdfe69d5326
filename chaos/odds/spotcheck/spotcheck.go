// Package spotcheck is plumbing of the chaos harness: it checks some formulas of package odds
// against real servers.
//
// Many names use the same servers, each with jobs of its own. So one fault meets each name at a random moment, and gives as many runs as
// there are names.
package spotcheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/odds"
	"github.com/quorumlock/quorumlock/internal/await"
)

// Address has the numbers that all cases share. They make breaks frequent, and waits short. The round trip stands for loopback.
const Address = "clients=4,round-trip=1ms,lag=0,restart=100ms,outage=6s,down-after=2s"

// A Case is a cell of the table, for some jobs.
type Case struct {
	Jobs   string // the rest of the address
	Row    odds.Row
	Fault  odds.Fault
	Faults int // one after the other, each on the next master
}

// Cases returns the cells that the check measures.
func Cases() []Case {
	const (
		busy    = "names=200,lease=4s,work=1s,rate=30/min"
		leaders = "names=200,lease=9s,shape=leader"
		many    = "names=2000,lease=9s,work=2s,rate=3/min"
	)
	return []Case{
		{busy, odds.MastersRow(1), odds.Restart, 4},
		{busy, odds.MastersRow(1), odds.ClockJump, 3},
		{busy, odds.SentinelRow(), odds.Cut, 1},
		{busy, odds.MastersRow(5), odds.Partition, 10},
		{busy, odds.MastersRow(6), odds.Partition, 6},
		{busy, odds.MastersRow(3), odds.RollingRestart, 3},
		{leaders, odds.MastersRow(1), odds.Restart, 1}, // afterwards, all leaders extend at the same moment
		{many, odds.MastersRow(1), odds.Restart, 5},
	}
}

// Result has the chance of two holders for one name and one fault.
type Result struct {
	Formula odds.Risk
	Real    odds.Chance
	Restart time.Duration // the mean of the real restarts, which the formula takes; 0 if there were none
}

// mostTooHigh is the factor by which a formula may exceed real servers. So a fault that had no effect cannot confirm a formula.
const mostTooHigh = 10

// Agrees reports whether a guarantee has held, or a formula is close to the count.
func (r Result) Agrees() bool {
	if r.Formula.Basis == odds.Guarantee {
		return r.Real.Events == 0
	}
	tooHigh := r.Formula.Basis == odds.Formula && r.Formula.Chance > mostTooHigh*r.Real.Value
	return r.Real.Low <= odds.Tolerance*r.Formula.Chance && !tooHigh
}

// fewestEvents is how many events a formula must expect. With fewer, a count shows nothing.
const fewestEvents = 5

// warmUp lets the queues of the locks forget that they began empty.
const warmUp = 5 * time.Second

// Check measures a cell on new servers of the pool, and computes it.
func (c Case) Check(ctx context.Context, pool *masters.Pool) (Result, error) {
	n, err := odds.ParseAddress(Address + "," + c.Jobs)
	if err != nil {
		return Result{}, err
	}
	r, err := c.measure(ctx, pool, n)
	if err != nil {
		return Result{}, fmt.Errorf("%s, %v: %w", c.Row.Name, c.Fault, err)
	}
	n.Restart = cmp.Or(r.Restart, n.Restart) // a busy machine takes longer, and the holder has less time left then
	r.Formula = n.Risk(c.Row, c.Fault)
	if expected := r.Formula.Chance * float64(r.Real.Runs); r.Formula.Basis != odds.Guarantee && expected < fewestEvents {
		return r, masters.Unsupported("the machine was so busy that most jobs ended during the restart")
	}
	return r, nil
}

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
		return Result{}, fmt.Errorf("%d names had two holders without a fault", broken)
	}
	events := 0
	for i := range c.Faults {
		if err := bed.inject(ctx, c.Fault, i); err != nil {
			return Result{}, err
		}
		events += load.takeBroken()
	}
	return Result{Real: odds.Observed(events, c.Faults*n.Names), Restart: (bed.down / time.Duration(max(bed.restarts, 1))).Round(time.Millisecond)}, nil
}
