// Package spotcheck measures some cells of the table of package odds on real servers.
//
// It shares only the numbers and the arrival process with that package, and none of its weights. Many locks use the same servers, each with
// arrivals of its own. So one fault meets each lock at a random moment, and gives as many runs as there are locks.
package spotcheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/odds"
)

// Address has the numbers of the check. They make breaks frequent, and waits short. The round trip stands for loopback.
const Address = "lease=4s,work=1s,rate=30/min,clients=4,round-trip=1ms,lag=0,restart=100ms,outage=6s,down-after=2s"

// A Case is a cell of the table.
type Case struct {
	Row    odds.Row
	Fault  odds.Fault
	Faults int // one after the other, each on the next master
}

// Cases returns the cells that the check measures.
func Cases() []Case {
	return []Case{
		{odds.MastersRow(1), odds.Restart, 4},
		{odds.MastersRow(1), odds.ClockJump, 3},
		{odds.SentinelRow(), odds.Cut, 1},
		{odds.MastersRow(5), odds.Partition, 10},
		{odds.MastersRow(6), odds.Partition, 6},
	}
}

// Result has the chance of two holders in both worlds.
type Result struct {
	Simulated, Real odds.Chance
	Restart         time.Duration // the mean of the real restarts, which the simulation takes; 0 if there were none
}

// Agrees reports whether the intervals overlap.
func (r Result) Agrees() bool { return r.Simulated.Overlaps(r.Real.Estimate) }

// warmUp lets the queues of the locks forget that they began empty.
const warmUp = 5 * time.Second

// Check measures a cell on new servers of the pool, and computes it.
func (c Case) Check(ctx context.Context, pool *masters.Pool) (Result, error) {
	n, err := odds.ParseAddress(Address)
	if err != nil {
		return Result{}, err
	}
	r, err := c.measure(ctx, pool, n)
	if err != nil {
		return Result{}, fmt.Errorf("%s, %v: %w", c.Row.Name, c.Fault, err)
	}
	n.Restart = cmp.Or(r.Restart, n.Restart) // a busy machine takes longer, and the holder has less time left then
	cell, err := odds.SimulateCell(ctx, n, c.Row, c.Fault)
	r.Simulated = cell.TwoHolders
	return r, err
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
	if err := sleep(ctx, warmUp); err != nil {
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
	return Result{Real: odds.Observed(events, c.Faults*locks), Restart: (bed.down / time.Duration(c.Faults)).Round(time.Millisecond)}, nil
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
