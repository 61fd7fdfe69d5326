// Package live is plumbing of the chaos harness: it plays scenarios on real servers, with a process
// for each client.
package live

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/check"
	"github.com/quorumlock/quorumlock/chaos/external"
	"github.com/quorumlock/quorumlock/chaos/live/cluster"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/resource"
)

// Run is one scenario for one scheme, with one guard.
type Run struct {
	Pool     *masters.Pool
	Clusters *cluster.Pool // has the servers of a scheme that does not use Redis; otherwise nil
	Scenario chaos.Scenario
	Scheme   chaos.Scheme
	Guard    chaos.Guard
	Stores   resource.Stores   // has the protected resource; nil means resource.Memory
	Each     func(chaos.Event) // is called for each event as it happens; may be nil

	doublings int // see chaos.Env
}

// Result is the result of a run.
type Result struct {
	History   chaos.History
	Verdict   check.Verdict
	Err       error         // the step that failed; the run then shows nothing
	Available bool          // a client could get the lock after the run
	Stall     time.Duration // the longest time that the harness waited for a CPU
	Logs      string        // the last lines of each master's log, if the outcome is not the expected one

	longestAttempt float64 // of any client to acquire the lock, in leases
}

// Play plays a run, ends its clients and returns its masters to the pool. The error is about the harness itself: a master that
// did not start, a process that did not end, or the end of ctx. The error of a step of the scenario is in the result.
func Play(ctx context.Context, r Run) (result Result, err error) {
	if err := r.possible(); err != nil {
		return r.notPlayed(err), nil
	}
	b, err := newBackend(ctx, r)
	if errors.Is(err, masters.ErrKind) {
		return r.notPlayed(err), nil
	} else if err != nil {
		return Result{}, err
	}
	defer func() { err = errors.Join(err, b.close()) }()

	record := chaos.NewRecorder(b.Now, r.Each)
	store, err := cmp.Or(r.Stores, resource.Memory).New(ctx, r.Guard, r.Scenario.Load().Initial(r.Scenario.Items))
	if err != nil {
		return Result{}, err
	}
	if b.resource, err = resource.Serve(chaos.NewRegister(store, record.Record)); err != nil {
		return Result{}, err
	}
	script := chaos.NewScript(b, record, r.Scenario, r.Scheme, r.Guard)
	stall := longestStall(func() { r.Scenario.Play(script) })
	if ctx.Err() != nil {
		return Result{History: record.History()}, fmt.Errorf("%s: interrupted: %w", r.Scenario.Name, context.Cause(ctx))
	}

	result = Result{Err: script.Err(), Stall: stall}
	for _, c := range b.clients {
		result.longestAttempt = max(result.longestAttempt, c.LongestAttempt().Seconds()/r.Scenario.TTL.Seconds())
	}
	if result.Err == nil {
		result.Err = b.deliverWrites()
	}
	result.History = record.History()
	result.Verdict = check.Judge(result.History, check.Criteria{Guard: r.Guard, Reached: result.Err == nil})
	if result.Err != nil && !isFinal(result.Err) && r.provesViolation(result) {
		record.Record(chaos.Event{Kind: chaos.Said, Text: "a step failed after the violation: " + result.Err.Error()})
		result.History, result.Verdict.Outcome, result.Err = record.History(), chaos.Breaks, nil
	}
	if result.Verdict.Outcome != cmp.Or(r.Scenario.Expect[r.Scheme.Name][r.Guard], chaos.Holds) {
		result.Logs = b.logs()
	}
	if result.Err == nil {
		result.Available, err = b.lockIsAvailable(result.Verdict)
	}
	if errors.Is(err, external.ErrProgram) { // the other runs go on
		record.Record(chaos.Event{Kind: chaos.Said, Text: "no client gets the lock after the run: " + err.Error()})
		err = nil
	}
	return result, err
}

func (r Run) notPlayed(why error) Result {
	return Result{Err: why, Verdict: check.Judge(nil, check.Criteria{Guard: r.Guard})}
}

// possible returns an error if the lock cannot get into the state that the scenario tests.
func (r Run) possible() error {
	switch {
	case r.Scenario.EndsLease && r.Scheme.NoLease:
		return masters.Unsupported("the lock has no lease, so no other client gets it while its holder is paused")
	case r.Scheme.Masters < r.Scenario.MinServers:
		return masters.Unsupported("the lock has only %d of the %d servers that the scenario needs", r.Scheme.Masters, r.Scenario.MinServers)
	case r.Scenario.Sentinel != nil:
		if err := r.Scenario.Sentinel.Fits(r.Scheme); err != nil {
			return masters.Unsupported("%w", err)
		}
	}
	return nil
}

// StartEarly starts the masters of those runs whose schemes need masters with some uptime, so that the runs need not wait for
// it. The caller must call wait, which returns when the masters have started, before it closes the pool.
func StartEarly(ctx context.Context, pool *masters.Pool, runs []Run) (wait func() error) {
	var each [][]masters.Persistence
	for _, r := range runs {
		if r.Scheme.MinUptime != nil {
			each = append(each, r.masters())
		}
	}
	return pool.StartEarly(ctx, each)
}

func (r Run) persistence() masters.Persistence {
	switch {
	case r.Scenario.Durable:
		return masters.AOFAlways
	case r.Scenario.Everysec:
		return masters.AOFEverysec
	}
	return masters.NoPersistence
}

// masters returns the persistence of each master that the scheme uses.
func (r Run) masters() []masters.Persistence {
	return slices.Repeat([]masters.Persistence{r.persistence()}, r.Scheme.Masters)
}
