package redlock

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// A job's record describes its last run. Operators read it, and so does each holder of the job's lock. It tells
// that holder what the marks cannot: how the run has ended, and under which schedule it was due.

var errNotRecorded = fmt.Errorf("%w: too few masters have stored the job's record", ErrNoQuorum)

// newRun returns the record of a run of p that starts now, under l.
func (s *schedule) newRun(l *Lock, p period) keyspace.Run {
	return keyspace.Run{
		Result: keyspace.Running, Owner: s.settings.owner, Token: l.Token(), Schedule: s.calendar.String(),
		Due: p.due, NextDue: p.end, Started: s.now(),
	}
}

// recordRequest returns the request that stores the job's record, in period p.
func (s *schedule) recordRequest(p period, run keyspace.Run) transport.Request {
	const afterMark = 7 * 24 * time.Hour
	r := run.Request(s.name, s.markLife(p)+afterMark)
	r.Timeout = s.settings.masterTimeout
	return r
}

// store sends a record to the masters, followed by any further requests. It fails unless a quorum has stored the
// record. If all masters that answer refuse it with an error, store also warns, because nothing else would show that.
func (s *schedule) store(ctx context.Context, p period, run keyspace.Run, more ...transport.Request) error {
	s.remember(run)
	replies := s.ask(ctx, s.stallLimit(p), s.client.core.Masters.Len(), append([]transport.Request{s.recordRequest(p, run)}, more...)...)
	accepted, stored := 0, 0
	for _, r := range replies {
		if r[0].Err == nil {
			accepted++
			if r[0].Status == transport.Done {
				stored++
			}
		}
	}
	if i := slices.IndexFunc(replies, func(r []transport.Reply) bool { return transport.IsAnswer(r[0].Err) }); i >= 0 && accepted == 0 {
		s.warn("redlock: cannot record a job's run", p.due, s.withKeyAdvice(replies[i][0].Err))
	}
	if stored < s.settings.need {
		return errNotRecorded
	}
	return nil
}

// dueAfter returns the first of this caller's due times that may run after the recorded run. It returns zero if the
// record says nothing about that. p is the current period.
//
// If a due time follows another schedule's run within half a period, it is that run, only moved. The shortest of the
// periods around the two counts. So a daily job that moves from 03:00 to 04:00, or back, runs once on each day, whenever that
// change is deployed.
func (s *schedule) dueAfter(last keyspace.Run, p period) time.Time {
	switch {
	case last.Due.Sub(p.end) > clockMargin: // see isSettled
		return time.Time{}
	case last.Schedule == s.calendar.String() && s.calendar.Last(last.NextDue).Equal(last.NextDue): // zone data can differ
		return last.NextDue
	case !last.HasRun():
		return time.Time{}
	}
	next := s.calendar.Next(last.Due)
	following := s.calendar.Next(next)
	if shortest := min(last.NextDue.Sub(last.Due), next.Sub(s.before(next)), following.Sub(next)); next.Sub(last.Due) < shortest/2 {
		return following
	}
	return next
}

// announce writes this caller's schedule and next due time to a record that has another schedule, or creates the
// record. Operators then see the job before its first run, and whether that run is overdue. p must be taken.
func (s *schedule) announce(ctx context.Context, l *Lock, p period, seen *sight) {
	last := &seen.last
	if !seen.hasRecord || last.Schedule == s.calendar.String() {
		return
	}
	next := s.dueAfter(*last, p)
	if next.Before(p.end) {
		next = p.end
	}
	if last.HasRun() {
		slog.Info("redlock: a job has a new schedule", "name", s.name, "due", next, "last_due", last.Due)
	} else {
		*last = s.newRun(l, p)
		last.Result = keyspace.Skipped
	}
	last.Schedule, last.NextDue = s.calendar.String(), next
	s.store(ctx, p, *last)
}

// closeLastRun reports what the last run could not report itself: that it has lost its lock without a result, or
// that its period has ended before its retry. The holder of l records that, so that no other caller reports it again.
func (s *schedule) closeLastRun(ctx context.Context, l *Lock, p period, last *keyspace.Run) {
	closeWith := func(err error) {
		s.store(ctx, p, *last)
		s.reportResult(*last, p.due.Location(), 0, err)
	}
	if last.Result == keyspace.Running && last.Token < l.Token() {
		last.Result = keyspace.Abandoned
		closeWith(s.planRetry(last,
			fmt.Errorf("%w: %s has recorded no result, so it has died, hangs, or cannot reach the masters", ErrExpired, last.Owner)))
	}
	if !last.RetryAt.IsZero() && !p.due.Before(s.dueAfter(*last, p)) {
		last.RetryAt = time.Time{}
		closeWith(fmt.Errorf("%w: the run had failed, and its period ended before retry %d", ErrNotRun, last.Retry+1))
	}
}

// reportResult logs the error of a run, if it has one, and calls [Trace].Job.
func (s *schedule) reportResult(run keyspace.Run, zone *time.Location, took time.Duration, err error) {
	level, message := slog.LevelError, logJobFailed
	if !run.RetryAt.IsZero() {
		level, message = slog.LevelWarn, "redlock: a periodic job will be retried"
	}
	s.report(level, message, run.Due.In(zone), took, err)
}
