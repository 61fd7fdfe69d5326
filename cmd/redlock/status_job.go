package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// A lastRun is the last run of a scheduled job, as printed by status.
type lastRun struct {
	keyspace.Run
	Overdue bool `json:"overdue"` // the next run should have started

	late    time.Duration // since the next run was due
	isRetry bool          // that run is a retry
}

// startTime is how long a healthy fleet may need to start a run and record it.
const startTime = 2 * time.Second

// readLastRun returns the last run of the job whose lock had the given status a moment ago, or nil if the
// masters know of none. It also returns an error if failed reads leave too few masters to be sure.
func readLastRun(ctx context.Context, c connections, status redlock.Status) (*lastRun, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout(c...))
	defer cancel()
	values, errs := make([]string, len(c)), make([]error, len(c))
	var reading sync.WaitGroup
	asked := 0
	for i, master := range status.Slots[0].Masters {
		if master.State != redlock.StateUnknown { // a master that is down must not cost a second timeout
			asked++
			reading.Go(func() { values[i], errs[i] = c[i].Get(ctx, keyspace.RecordKey(status.Name)).Result() })
		}
	}
	reading.Wait()
	run := newLastRun(keyspace.LastRun(values), status)
	// A refusal is an answer: most locks are not jobs, and their users need no access to that key.
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil || transport.IsAnswer(err) })
	if len(errs) > 0 && asked-len(errs) < status.Quorum {
		return run, fmt.Errorf("if this lock is a scheduled job's, its last run is uncertain: %w", errs[0])
	}
	return run, nil
}

// newLastRun adds to a record what the status of the job's lock shows. The record must be the newer of the two.
func newLastRun(record keyspace.Run, status redlock.Status) *lastRun {
	if record.Result == "" {
		return nil
	}
	run := &lastRun{Run: record, late: status.Time.Sub(record.NextDue)}
	if !record.RetryAt.IsZero() && run.late < 0 {
		run.late, run.isRetry = status.Time.Sub(record.RetryAt), true
	}
	run.Overdue = run.late > startTime
	if run.Result != keyspace.Running {
		return run
	}
	// A run records its result before it releases the lock. One that has only just started may be missing
	// from the status.
	age := status.Time.Sub(run.Started)
	isRunner := func(h redlock.Holder) bool { return h.Owner == run.Owner && (h.Token == run.Token || h.Token == 0) }
	if lost := status.State != redlock.StateUnknown && !slices.ContainsFunc(status.Holders, isRunner); lost && age > startTime {
		run.Result = keyspace.Abandoned
	} else {
		run.TookMS = max(age.Milliseconds(), 0)
	}
	return run
}

// print writes the lines about the run, unless r is nil.
func (r *lastRun) print(w io.Writer) {
	if r == nil {
		return
	}
	took := time.Duration(r.TookMS) * time.Millisecond
	result := fmt.Sprintf("%s after %v", escape(string(r.Result), ""), took)
	switch r.Result {
	case keyspace.Running:
		result = fmt.Sprintf("running for %v", took.Round(time.Second))
	case keyspace.Abandoned:
		result = "abandoned without a result"
	}
	if r.Retry > 0 {
		result += fmt.Sprintf(", in retry %d of %d", r.Retry, r.Retries)
	}
	next := r.NextDue.Format(time.RFC3339)
	if r.isRetry {
		next = fmt.Sprintf("%s, as retry %d of %d", r.RetryAt.Format(time.RFC3339), r.Retry+1, r.Retries)
	}
	if r.Overdue {
		next += fmt.Sprintf(", overdue by %v", r.late.Round(time.Second))
	}
	fmt.Fprintf(w, "\nschedule: %s\n", escape(r.Schedule, ""))
	if r.HasRun() {
		fmt.Fprintf(w, "last run: %s, on %s\n", result, asText(r.Owner))
		fmt.Fprintf(w, "          due %s, started %s\n", r.Due.Format(time.RFC3339), r.Started.In(r.Due.Location()).Format(time.RFC3339))
	} else {
		fmt.Fprintln(w, "last run: none recorded")
	}
	fmt.Fprintf(w, "next run: due %s\n", next)
}
