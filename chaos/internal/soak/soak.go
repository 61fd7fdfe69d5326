// Package soak runs many clients against 1 to 7 masters under random faults, for minutes or hours.
// It is an implementation detail of the chaos harness.
//
// Each client is a process that repeatedly acquires the lock, reads a counter, writes back the
// incremented value and releases the lock. A seed determines the client, master and network faults.
// A soak is divided into phases. After each phase all faults are undone; the lock must then be
// available, and the harness's resource usage must not have grown.
//
// With GUARD=no-guard, make soak expects corruption, which shows that the faults are severe enough.
// SEED= reproduces the order of the faults, but not their exact timing.
//
// To let a tool such as Chaos Mesh inject additional faults, run:
//
//	chaos soak --keep-client-clocks --nodes URLS
//
// Keep that tool's outages well below 25 s: the soak fails if no client acquires the lock for that
// long after the soak's own faults have been undone. All masters must be up at the end so that the
// soak can delete its keys.
package soak

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
)

// Config describes a soak.
type Config struct {
	Pool    *masters.Pool
	Scheme  chaos.Scheme
	Guard   chaos.Guard
	Clients int
	Seed    uint64
	Length  time.Duration // total duration
	TTL     time.Duration // lease duration
	Phase   time.Duration // duration of each phase
	WarmUp  time.Duration // time after which the harness's footprint must not grow

	// KeepClientClocks disables all clock faults, so that another tool can inject master and
	// network faults at the same time. Even data loss on the masters then causes no harm.
	KeepClientClocks bool

	// Folder is an existing folder that receives the event log and, if the lock broke, the server
	// logs.
	Folder string
	// Report is called every second with the counts so far.
	Report func(Counts)

	doublings int // see chaos.Env
}

// Counts holds a soak's running totals.
type Counts struct {
	check.StreamingVerdict
	Took        time.Duration // time since the start
	Expiries    int           // leases that expired during a holder's pause or a held write
	InFlight    int           // held writes that were released but never reached the resource
	Faults      map[string]int
	Ineffective map[string]int    // faults that could not be verified and do not count
	Excluded    map[string]string // faults these masters do not support, with the reason
	Footprint   Footprint
}

// TotalFaults returns how many faults have taken effect.
func (c Counts) TotalFaults() (n int) {
	for _, times := range c.Faults {
		n += times
	}
	return n
}

// Acquisitions returns the number of grants seen by the resource. It counts reads, since every
// holder starts with one.
func (c Counts) Acquisitions() int { return c.Reads + c.RefusedReads }

// outcome returns the outcome so far. A soak without a failure is inconclusive if no fault
// outlasted a lease and the guard refused nothing, or if a write is still in flight and could yet
// corrupt the resource.
func (c Counts) outcome() chaos.Outcome {
	switch {
	case c.Damage() > 0:
		return chaos.Breaks
	case c.Refusals+c.Expiries == 0, c.InFlight > 0:
		return chaos.Inconclusive
	}
	return chaos.Holds
}

// A Result summarizes a finished soak.
type Result struct {
	Counts
	Outcome        chaos.Outcome
	Interrupted    bool          // ctx was done before the soak finished
	FirstDamage    []chaos.Event // the first failure and the events leading up to it
	WarmFootprint  Footprint     // after the warm-up; zero if the soak was too short
	FinalFootprint Footprint     // after the last phase; zero if the soak was too short
	Growth         string        // describes excessive footprint growth; "" if there was none
}

// EventsFile is the name of the event log in Config.Folder. It contains one JSON event per line.
const EventsFile = "events.jsonl"

// Run runs a soak, then shuts down its clients and returns its masters to the pool. If ctx is done
// first, Run stops early and returns the results so far. An error indicates a failure of the
// harness itself.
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
		r.journal.flush() // keep the file current; the final flush reports any error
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

// runPhases runs all phases and measures the harness's footprint after each.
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

// Every calls report at the given interval. No calls are made after stop returns.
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
	return func() { quit <- struct{}{} } // unlike close, a send waits for a running report
}
