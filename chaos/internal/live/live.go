// Package live runs scenarios against real servers, with one process per client. It is an
// implementation detail of the chaos harness.
package live

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
	"github.com/quorumlock/quorumlock/chaos/internal/external"
	"github.com/quorumlock/quorumlock/chaos/internal/live/cluster"
	"github.com/quorumlock/quorumlock/chaos/internal/live/resource"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
)

// A Run specifies a scenario, the locking scheme to test, and the guard that protects the resource.
type Run struct {
	Pool     *masters.Pool
	Clusters *cluster.Pool // provides the servers for a non-Redis scheme; otherwise nil
	Scenario chaos.Scenario
	Scheme   chaos.Scheme
	Guard    chaos.Guard
	Stores   resource.Stores   // provides the protected resource; nil means resource.Memory
	Each     func(chaos.Event) // if not nil, called for each event as it happens

	doublings int // see chaos.Env
}

// A Result describes what happened during a run.
type Result struct {
	History   chaos.History
	Verdict   check.Verdict
	Err       error         // error from a failed step, which makes the run inconclusive
	Available bool          // a client acquired the lock after the run; not tried if Err is set
	Stall     time.Duration // longest time the harness had to wait for a CPU
	Logs      string        // tail of each master's log, if the outcome was unexpected

	longestAttempt float64 // slowest acquisition attempt by any client, in leases
}

// Play executes r, then shuts down its clients and returns its masters to the pool. It returns an
// error only if ctx is done or the harness itself fails, for example because a master does not
// start or a process does not exit. A failed scenario step is reported in the result's Err field,
// unless the run has already proved a safety violation.
func Play(ctx context.Context, r Run) (result Result, err error) {
	if err := r.checkApplicable(); err != nil {
		return r.skippedResult(err), nil
	}
	b, err := newBackend(ctx, r)
	if errors.Is(err, masters.ErrKind) {
		return r.skippedResult(err), nil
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
	// From here on only notes are added, so that the history has no write that the verdict missed.
	addNote := func(text string) {
		note := chaos.Event{At: b.Now(), Kind: chaos.Said, Text: text}
		record.Record(note)
		result.History = append(result.History, note)
	}
	result.Verdict = check.Judge(result.History, check.Criteria{
		Guard:           r.Guard,
		Reached:         result.Err == nil,
		TokensMayRepeat: r.Scenario.MayRepeatTokens(r.Scheme, r.Guard),
	})
	if result.Err != nil && !isFinal(result.Err) && r.provesViolation(result) {
		addNote("a step failed after the violation: " + result.Err.Error())
		result.Verdict.Outcome = chaos.Breaks
		result.Err = nil
	}
	if result.Verdict.Outcome != cmp.Or(r.Scenario.Expect[r.Scheme.Name][r.Guard], chaos.Holds) {
		result.Logs = b.logs()
	}
	if result.Err == nil {
		result.Available, err = b.lockIsAvailable(result.Verdict)
	}
	if errors.Is(err, external.ErrProgram) { // do not abort the other runs
		addNote("no client could get the lock after the run: " + err.Error())
		err = nil
	}
	return result, err
}

func (r Run) skippedResult(reason error) Result {
	return Result{Err: reason, Verdict: check.Judge(nil, check.Criteria{Guard: r.Guard})}
}

// checkApplicable returns an error if the lock cannot reach the state that the scenario tests.
func (r Run) checkApplicable() error {
	switch {
	case r.Scenario.EndsLease && r.Scheme.NoLease:
		return masters.Unsupported("the lock has no lease, so no other client gets it while its holder is paused")
	case r.Scheme.Masters < r.Scenario.MinServers:
		return masters.Unsupported("the lock has only %d of the %d servers that the scenario needs",
			r.Scheme.Masters, r.Scenario.MinServers)
	case r.Scenario.Sentinel != nil:
		if err := r.Scenario.Sentinel.Fits(r.Scheme); err != nil {
			return masters.Unsupported("%w", err)
		}
	}
	return nil
}

// StartEarly starts masters ahead of time for the runs that require a minimum uptime, so
// that those runs need not wait. The returned function blocks until the masters have started and
// must be called before the pool is closed.
func StartEarly(ctx context.Context, pool *masters.Pool, runs []Run) (wait func() error) {
	var modes [][]masters.Persistence
	for _, r := range runs {
		if r.Scenario.MinUptime(r.Scheme) > 0 {
			modes = append(modes, r.masters())
		}
	}
	return pool.StartEarly(ctx, modes)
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

// masters returns the persistence mode of each master the scheme uses.
func (r Run) masters() []masters.Persistence {
	return slices.Repeat([]masters.Persistence{r.persistence()}, r.Scheme.Masters)
}
