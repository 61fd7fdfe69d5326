package redlock

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/quorumlock/quorumlock/internal/keyspace"
)

// A period's mark counts its first run, and the job's record counts the retries; see [WithJobRetries].
//
//  1. The caller that records a failed or abandoned run also records when its retry is due. Each caller reads that
//     in its turn, and takes another turn at that time.
//  2. A retry starts only after a quorum has stored its count, so a job that crashes its process cannot do so
//     forever. If the retry does not start, the count is taken back, so an outage uses none up.
//  3. A first run does not wait for its record. So a mark without a record is an abandoned run.
//  4. Each caller remembers the newest record, and writes it back if no quorum has it. Otherwise a success that
//     has met an outage would look abandoned.
//  5. Both the failed run and the caller must have retries. So deploying them repeats no earlier failure.

// The pause before a retry doubles between these bounds, but is at most a tenth of the period.
const minRetryPause, maxRetryPause = 10 * time.Second, time.Hour

// retriesFor returns how many retries a first run has. Without a record, no caller could count them.
func (s *schedule) retriesFor(seen sight) int {
	if !seen.hasRecord {
		return 0
	}
	return s.settings.jobRetries
}

// planRetry sets the time of the next retry in the record of a run that has just failed, and adds the outcome to
// its error. It does not use this caller's options, so that all callers agree.
func (s *schedule) planRetry(run *keyspace.Run, err error) error {
	if run.Retries == 0 {
		return err
	}
	doubled := minRetryPause << min(max(run.Retry, 0), 10) // any higher power exceeds the maximum too
	at := s.now().Add(min(doubled, maxRetryPause, run.NextDue.Sub(run.Due)/10))
	if run.Retry >= run.Retries || !at.Before(run.NextDue) {
		return fmt.Errorf("%w; no retry is left", err)
	}
	run.RetryAt = at.In(run.Due.Location())
	return retriedError{fmt.Errorf("%w; retry %d of %d is due at %s", err, run.Retry+1, run.Retries, run.RetryAt.Format(time.RFC3339))}
}

// A retriedError is the failure of a run that will be retried.
type retriedError struct{ err error }

func (e retriedError) Error() string { return e.err.Error() }
func (e retriedError) Unwrap() error { return e.err }

// WillBeRetried tells package otelredlock not to count the failure.
func (retriedError) WillBeRetried() {}

// retry starts a retry of the last run if one is due, in a period that is settled. If one is pending, it asks for
// another turn.
func (s *schedule) retry(starting, running context.Context, l *Lock, p period, seen sight) error {
	last := seen.last
	if last.Retries == 0 {
		return nil
	}
	// After a change of the schedule, the run keeps its own due time.
	p = period{last.Due.In(p.due.Location()), s.dueAfter(last, p)}
	switch {
	case !s.now().Before(p.end):
		return nil
	case last.Result == keyspace.Running: // under a later lock than l
		return ErrLost
	case !seen.isOnQuorum && s.store(starting, p, last) != nil:
		return errNotRecorded
	case last.RetryAt.IsZero():
		return nil
	case last.Retry >= s.settings.jobRetries:
		s.watchRetry(p, last)
		return nil
	case s.now().Before(last.RetryAt):
		s.nextTurn = last.RetryAt
		return nil
	}

	run := s.newRun(l, p)
	run.Retry, run.Retries = last.Retry+1, s.settings.jobRetries
	err := cmp.Or(s.store(starting, p, run), l.Err(), context.Cause(starting))
	if !s.now().Before(p.end) {
		err = errPeriodEnded
	}
	if err != nil {
		// The earlier record replaces the count only under the same token.
		last.Token = run.Token
		s.store(context.WithoutCancel(starting), p, last)
		return err
	}
	s.run(running, l, nil, p, run)
	return nil
}

// watchRetry is for a caller that may not run the pending retry, as after a rollback. It reports the failure if no other
// caller has started the retry a minute after it was due.
func (s *schedule) watchRetry(p period, last keyspace.Run) {
	if limit := last.RetryAt.Add(time.Minute); s.now().Before(limit) {
		s.nextTurn = limit
		return
	}
	s.report(slog.LevelError, logJobFailed, p.due, 0,
		fmt.Errorf("%w: the run has failed, and no instance with enough retries has started retry %d", ErrNotRun, last.Retry+1))
}

// presumeRun takes the result of a turn in which another caller has p's mark. If that caller has retries, but has
// left no record, presumeRun records an abandoned run for it, and returns nil. Otherwise it returns blocked, which is
// nil if the mark is released.
//
// A job that crashes at once leaves a mark that is not even released. But so does a failed attempt for a while, so such
// a mark counts only once it has lasted for a TTL, or for a quarter of a short period.
func (s *schedule) presumeRun(ctx context.Context, l *Lock, p period, seen *sight, blocked error) error {
	if s.retriesFor(*seen) == 0 || seen.runner == "" || p.due.Before(s.dueAfter(seen.last, p)) {
		return blocked
	}
	if s.blockedSince.Before(p.due) {
		s.blockedSince = s.now()
	}
	if blocked != nil && s.now().Sub(s.blockedSince) < min(s.settings.ttl, p.length()/4) {
		return blocked
	}
	run := s.newRun(l, p)
	run.Owner, run.Retries = seen.runner, s.settings.jobRetries
	run.Token = seen.last.Token + 1 // the run's own result must still replace this record
	seen.last, seen.isOnQuorum = run, false
	s.closeLastRun(ctx, l, p, &seen.last)
	return nil
}

// remember keeps a record that this caller has read or written, if the job has retries.
func (s *schedule) remember(run keyspace.Run) {
	if s.settings.jobRetries > 0 {
		s.remembered = run
	}
}

// recall returns the newer of the masters' record and the one that this caller remembers.
func (s *schedule) recall(stored keyspace.Run) keyspace.Run {
	own := s.remembered
	if own.Due.Sub(s.now()) > clockMargin { // see isSettled
		own = keyspace.Run{}
	}
	if own.HasRun() && stored.Result == keyspace.Skipped { // after data loss, a new caller has taken the job for new
		own.Token = max(own.Token, stored.Token+1)
	}
	if own.Compare(stored) > 0 {
		return own
	}
	s.remember(stored)
	return stored
}
