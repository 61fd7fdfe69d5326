// Package soak is plumbing of the chaos harness: it runs many clients on 1 to 7 masters for minutes
// or hours, under random faults.
//
// Each client is a process that acquires the lock, reads a counter, writes it plus one, and releases the lock, over and over. A
// seed determines the faults of clients, masters and their network. A soak has phases. After each phase it undoes all faults, and
// then the lock must be available and the harness must not have grown.
//
// With GUARD=no-guard, make soak expects damage, which shows that the faults are strong enough. SEED= repeats the order of the
// faults, but not their exact timing.
//
// To let a tool such as Chaos Mesh inject faults too, run:
//
//	chaos soak --keep-client-clocks --nodes URLS
//
// Keep that tool's outages well below 25 s. The soak fails if it has ended its own faults, and no client gets the lock for that
// long. All masters must be up at the end, so that the soak can delete its keys.
package soak

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/check"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
)

// Config describes a soak.
type Config struct {
	Pool    *masters.Pool
	Scheme  chaos.Scheme
	Guard   chaos.Guard
	Clients int
	Seed    uint64
	Length  time.Duration // of the soak
	TTL     time.Duration // the lease
	Phase   time.Duration // the length of a phase
	WarmUp  time.Duration // after this time the harness must not grow

	// KeepClientClocks leaves all clocks alone, so that another program may inject faults into the masters and the
	// network at the same time. Even masters that lose their data do no damage then.
	KeepClientClocks bool

	// Folder is an existing folder for the events and, if there was damage, the logs of the servers.
	Folder string
	// Report is called every second with the counts so far.
	Report func(Counts)

	doublings int // see chaos.Env
}

// Counts has what a soak has counted so far.
type Counts struct {
	check.StreamingVerdict
	Took        time.Duration // since the start
	Expiries    int           // leases that ended while the holder was stopped or its write was held
	InFlight    int           // held writes that have not reached the resource after their release
	Faults      map[string]int
	Ineffective map[string]int    // faults whose proof failed, which count as none
	Excluded    map[string]string // faults that these masters cannot have, and why
	Footprint   Footprint
}

// TotalFaults returns how many faults have taken effect.
func (c Counts) TotalFaults() (n int) {
	for _, times := range c.Faults {
		n += times
	}
	return n
}

// Acquisitions returns how many grants have reached the resource, where a holder reads first.
func (c Counts) Acquisitions() int { return c.Reads + c.RefusedReads }

// outcome returns the outcome so far. A soak in which no lease ended too early shows nothing, and a write in flight may still do damage.
func (c Counts) outcome() chaos.Outcome {
	switch {
	case c.Damage() > 0:
		return chaos.Breaks
	case c.Refusals+c.Expiries == 0, c.InFlight > 0:
		return chaos.Inconclusive
	}
	return chaos.Holds
}

// Result is the result of a soak.
type Result struct {
	Counts
	Outcome        chaos.Outcome
	Interrupted    bool          // ctx ended before the soak
	FirstDamage    []chaos.Event // the first damage, and the events before it
	WarmFootprint  Footprint     // after the warm-up; zero if the soak was too short
	FinalFootprint Footprint     // after the last phase; zero if the soak was too short
	Growth         string        // how the final footprint exceeds its limit; "" if it does not
}

// EventsFile is the file in Config.Folder with one event in each line, as JSON.
const EventsFile = "events.jsonl"

// Run runs a soak, ends its clients and returns its masters to the pool. When ctx ends the soak ends too, with a result for the
// time until then. The error is about the harness itself.
func Run(ctx context.Context, c Config) (result Result, err error) {
	file, err := os.Create(filepath.Join(c.Folder, EventsFile))
	if err != nil {
		return result, fmt.Errorf("soak: %w", err)
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	r := newRunner(ctx, c, file)
	defer r.fail(nil)
	defer func() {
		err = errors.Join(err, r.close(result.Damage() > 0), r.journal.flush())
	}()
	if err := r.start(); err != nil {
		return result, fmt.Errorf("soak: %w", err)
	}
	stopReports := Every(time.Second, func() {
		r.journal.flush() // so that the file shows a running soak; the last flush reports any error
		counts := r.journal.counts()
		counts.Footprint = measureFootprint(false)
		c.Report(counts)
	})
	err = r.runPhases(&result)
	stopReports()
	result.Counts = r.journal.counts()
	result.FirstDamage = r.journal.firstDamage
	result.Outcome = result.outcome()
	if ctx.Err() != nil {
		result.Interrupted = true
		return result, nil
	}
	return result, err
}

// runPhases runs all phases, and measures the harness after each.
func (r *runner) runPhases(result *Result) error {
	for number := 0; ; number++ {
		left := r.config.Length - r.stopwatch.Elapsed()
		if left <= r.quietTime() && number > 0 {
			break
		}
		if err := r.runPhase(number, min(r.config.Phase, left-r.quietTime())); err != nil {
			return err
		}
		if err := r.awaitRecovery(); err != nil {
			return err
		}
		footprint := measureFootprint(true)
		if result.WarmFootprint != (Footprint{}) {
			result.FinalFootprint = footprint
		} else if r.stopwatch.Elapsed() >= r.config.WarmUp {
			result.WarmFootprint = footprint
		}
	}
	if result.FinalFootprint != (Footprint{}) {
		result.Growth = result.FinalFootprint.Growth(result.WarmFootprint)
	}
	return r.endWorkloads()
}

// Every calls report at an interval, until stop returns.
func Every(interval time.Duration, report func()) (stop func()) {
	quit := make(chan struct{})
	go func() {
		for tick := time.Tick(interval); ; {
			select {
			case <-tick:
				report()
			case <-quit:
				return
			}
		}
	}()
	return func() { quit <- struct{}{} }
}
