package redlock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/keyspace"
)

const (
	logJobFailed    = "redlock: a periodic job failed"
	logSkippedByNew = "redlock: a new instance has skipped a job's period"
)

// run calls the job for period p under l, and records and reports its result. The job is canceled when
// running is done. run is its record, which a retry has already stored. A retry has no mark.
func (s *schedule) run(running context.Context, l, mark *Lock, p period, run keyspace.Run) {
	start := s.settings.clock.Now()
	if mark != nil {
		s.client.core.Post(new(s.recordRequest(p, run))) // nothing may block between the last check and the job's start
	}
	ctx, cancel := l.Bind(running)
	defer cancel()
	stopWatching := s.watchRun(ctx, l, p, start)

	err := errors.New("the job called runtime.Goexit, which also ends its schedule")
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("panic: %v\n%s", value, debug.Stack())
		}
		stopWatching()
		if lost := l.Err(); lost != nil {
			err = errors.Join(cmp.Or(err, ErrFinishedLate), lost)
		} else if running.Err() != nil { // even after nil, which many jobs return when they are canceled
			err = fmt.Errorf("%w; the shutdown has canceled the job, see WithDrain", cmp.Or(err, context.Cause(running)))
		}
		took := s.client.core.Since(start)
		run.Result, run.TookMS = keyspace.Succeeded, took.Milliseconds()
		if err != nil {
			run.Result = keyspace.Failed
			err = s.planRetry(&run, err)
		}
		s.nextTurn = run.RetryAt
		// The next holder of the lock must find both the record and the mark.
		if s.store(context.WithoutCancel(ctx), p, run, restoreMark(mark, took)...) != nil && run.Retries > 0 {
			s.nextTurn = s.now() // to write the record back
		}
		s.reportResult(run, p.due.Location(), took, err)
	}()
	err = withoutOutcome(s.job(ctx, p.due))
}

// watchRun reports a run that may hang, until stop is called. Such a run never fails, and keeps every other
// instance from its turn, so only its own instance can tell.
func (s *schedule) watchRun(ctx context.Context, l *Lock, p period, start clock.Reading) (stop func()) {
	stopForLoss := context.AfterFunc(ctx, func() {
		if lost := l.Err(); lost != nil && !errors.Is(lost, ErrReleased) {
			slog.Warn("redlock: a periodic job has lost its lock, and must stop", "name", s.name, "due", p.due, errAttr(lost))
		}
	})
	expected := p.length()
	if limit := s.settings.extendLimit; limit != NoLimit {
		expected = max(expected, min(limit, MaxTTL)+s.settings.ttl)
	}
	watching, cancel := context.WithCancel(context.Background())
	stopTimer := s.settings.clock.AfterFunc(expected, func() {
		defer logPanic("Job")
		for watching.Err() == nil {
			took := s.client.core.Since(start)
			s.report(slog.LevelWarn, "redlock: a periodic job has run for a whole period", p.due, took, hungError{took})
			s.settings.clock.Sleep(watching, max(p.length(), time.Minute))
		}
	})
	return func() {
		stopForLoss()
		stopTimer()
		cancel()
	}
}

// A hungError describes a run that has outlasted its period. It matches [ErrHeld].
type hungError struct{ took time.Duration }

func (e hungError) Error() string {
	return fmt.Sprintf("the job is still running after %v, so it may hang", e.took.Round(time.Second))
}

func (hungError) Unwrap() error { return ErrHeld }

// reportLostPeriod is for a caller that has waited for p, and finds it taken. It reports if its job has not
// run in that period, and no other caller can have said so.
func (s *schedule) reportLostPeriod(p period, seen sight) {
	switch last, own := seen.last, s.calendar.String(); {
	case last.Schedule != own && p.due.Before(s.dueAfter(last, p)):
		s.report(slog.LevelError, "redlock: another schedule has taken a job's period", p.due, 0,
			fmt.Errorf("%w: %s has the schedule %q, and this call has %q; give each job its own name",
				ErrNotRun, last.Owner, last.Schedule, own))
	case seen.current == markSkipped && !last.HasRun():
		s.report(slog.LevelError, logSkippedByNew, p.due, 0,
			fmt.Errorf("%w: the masters knew of no earlier period, as after data loss", ErrNotRun))
	}
}

// traceSkipped calls [Trace].Job for the periods that should have run, up to the one that was due at latest.
// A first deployment has none.
func (s *schedule) traceSkipped(last keyspace.Run, latest time.Time) {
	const most = 100
	first := last.NextDue
	if first.IsZero() {
		first = s.calendar.Next(s.waitingSince())
	}
	var skipped []time.Time
	for due := latest; !due.Before(first) && due.After(s.settled) && len(skipped) < most; due = s.before(due) {
		skipped = append(skipped, due)
	}
	for _, due := range slices.Backward(skipped) {
		s.trace(due, 0, fmt.Errorf("%w: no instance took the period in time", ErrNotRun))
	}
}

// report logs the message if err is not nil, and calls [Trace].Job.
func (s *schedule) report(level slog.Level, message string, due time.Time, took time.Duration, err error) {
	if err != nil {
		attrs := []slog.Attr{slog.String("name", s.name), slog.Time("due", due), errAttr(err)}
		if due.IsZero() {
			attrs[1] = slog.Attr{}
		}
		slog.LogAttrs(context.Background(), level, message, attrs...)
	}
	s.trace(due, took, err)
}

func (s *schedule) trace(due time.Time, took time.Duration, err error) {
	if f := s.settings.trace.Job; f != nil {
		f(s.name, due, took, err)
	}
}
