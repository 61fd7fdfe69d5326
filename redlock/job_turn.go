package redlock

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/redlock/internal/calendar"
)

const (
	// The pause after a turn that has failed doubles between these bounds.
	minTurnBackoff, maxTurnBackoff = 250 * time.Millisecond, time.Minute

	// maxLoserPause limits the pause of [schedule.letWinnerStart].
	maxLoserPause = 500 * time.Millisecond
)

// A schedule is one call to [Client.Every] or [Client.Cron]. Only the caller's goroutine changes it.
//
// The callers of a job take turns under its lock, which keeps runs from overlapping. In its turn, a
// caller settles the current period: it takes the period's mark (see job_mark.go), or finds that
// another caller has. It takes further turns in that period only for retries (see job_retry.go).
type schedule struct {
	client   *Client
	op, name string // of the call, and of the job
	calendar calendar.Calendar
	job      func(ctx context.Context, due time.Time) error

	// opts and settings describe the job's lock.
	opts     []Option
	settings *settings

	// called is when the call began.
	called clock.Reading

	// settled is the period that this caller has last settled, or zero.
	settled time.Time

	// nextTurn is when this caller needs another turn in the period that it has settled, or zero.
	nextTurn time.Time

	// remembered is the newest record that this caller has read or written, if the job has retries.
	remembered keyspace.Run

	// blockedSince is when this caller first found the latest mark that had no record.
	blockedSince time.Time

	// failing is the last period in which a turn has failed, and backoff is the pause after that turn.
	failing time.Time
	backoff time.Duration

	// nextWarning is the earliest time at which warn logs each message again, on the boot-time clock.
	nextWarning map[string]time.Duration
}

// takeTurn waits for the job's lock and tries to settle the current period, as long as starting is not done.
// If the period is this caller's, it runs the job under running. It returns an error only if it cannot get
// the lock.
func (s *schedule) takeTurn(starting, running context.Context) error {
	s.client.core.BeginWork() // Close must leave time for the release
	defer s.client.core.EndWork()
	_, err, _ := s.client.do(starting, s.name, func(locked context.Context, l *Lock) error {
		p := s.current() // the grant has just corrected the estimate of the masters' time
		if s.isSettled(p) && s.nextTurn.IsZero() {
			return nil
		}
		if err := s.useTurn(starting, running, l, p); err != nil {
			s.noteFailure(locked, p.due, err)
			s.nextTurn = s.now().Add(s.backoff)
		}
		return nil
	}, append(slices.Clip(s.opts), s.letWinnerStart()))
	return err
}

// useTurn settles p for the holder of l, and starts its first run or a retry if one is due.
func (s *schedule) useTurn(starting, running context.Context, l *Lock, p period) error {
	mark, seen, err := s.lookAndSettle(starting, l, p)
	if err != nil {
		return err
	}
	s.nextTurn = time.Time{}
	if !s.isSettled(p) {
		s.settled = p.due
	}
	if mark == nil {
		return s.retry(starting, running, l, p, seen)
	}
	run := s.newRun(l, p)
	run.Retries = s.retriesFor(seen)
	s.run(running, l, mark, p, run)
	return nil
}

// lookAndSettle returns what the masters know about the job, and the result of [schedule.settle] if p is not settled yet.
func (s *schedule) lookAndSettle(ctx context.Context, l *Lock, p period) (mark *Lock, seen sight, err error) {
	if seen, ok := s.glance(ctx, l, p); ok {
		if mark, err = s.takeMark(ctx, l, p, s.runner(seen)); mark != nil || err != nil {
			return mark, seen, err
		}
	}
	if seen, err = s.look(ctx, p); err != nil {
		return nil, seen, err
	}
	s.closeLastRun(ctx, l, p, &seen.last)
	if !s.isSettled(p) {
		mark, err = s.settle(ctx, l, p, &seen)
	}
	return mark, seen, err
}

// letWinnerStart returns the option that keeps a caller that loses a period's race out of the winner's
// way. It needs a turn only in case the winner fails, and after a pause it usually gets one without the
// cost of waiting in line. Most of the period remains for that turn.
func (s *schedule) letWinnerStart() Option {
	now := s.now()
	left := s.calendar.Next(now).Sub(now)
	return Option{set: func(lock *settings) { lock.firstPause = min(maxLoserPause, left/4) }}
}

// noteFailure lengthens the backoff after a turn that has failed. It logs only a
// period's first failure.
func (s *schedule) noteFailure(ctx context.Context, due time.Time, err error) {
	if s.failing.Equal(due) {
		s.backoff = min(2*s.backoff, maxTurnBackoff)
		return
	}
	s.failing, s.backoff = due, minTurnBackoff
	if ctx.Err() == nil {
		s.warn("redlock: cannot take a job's period, and tries again", due, err)
	}
}

// warn logs a problem with the masters, but each message at most once a minute.
func (s *schedule) warn(message string, due time.Time, err error) {
	if now := s.settings.clock.Now().Boot; now >= s.nextWarning[message] {
		s.nextWarning[message] = now + time.Minute
		slog.Warn(message, "name", s.name, "due", due, errAttr(err))
	}
}

// pause returns the time until the next turn.
func (s *schedule) pause() time.Duration {
	now := s.now()
	switch p := s.periodAt(now); {
	case s.isSettled(p) && !s.nextTurn.IsZero():
		return min(s.nextTurn.Sub(now), p.end.Sub(now))
	case s.isSettled(p):
		return s.calendar.Next(s.settled).Sub(now)
	case s.failing.Equal(p.due):
		return min(s.backoff, p.end.Sub(now))
	}
	return 0
}

// isSettled reports whether this caller has settled the period or a later one. It disregards a period
// that is further ahead than a right clock can be, or a wrong clock would stop the job even after its
// correction.
func (s *schedule) isSettled(p period) bool {
	return !s.settled.Before(p.due) && s.settled.Sub(p.end) <= clockMargin
}

// A period lasts from one due time of a job to the next.
type period struct{ due, end time.Time }

func (p period) length() time.Duration { return p.end.Sub(p.due) }

func (p period) contains(t time.Time) bool { return !t.Before(p.due) && t.Before(p.end) }

func (s *schedule) periodAt(t time.Time) period {
	return period{s.calendar.Last(t), s.calendar.Next(t)}
}

func (s *schedule) current() period { return s.periodAt(s.now()) }

// before returns the last due time before t.
func (s *schedule) before(t time.Time) time.Time { return s.calendar.Last(t.Add(-time.Nanosecond)) }

// mastersTime estimates the median of the masters' clocks at a reading of the client's clock.
func (s *schedule) mastersTime(at clock.Reading) time.Time {
	return time.UnixMicro(s.client.core.Masters.Time(at)).UTC()
}

// waitingSince returns a time by which the call had surely begun. The estimate of the masters' time lags by up
// to a round trip.
func (s *schedule) waitingSince() time.Time {
	return s.mastersTime(s.called).Add(s.client.core.RoundTrip())
}

func (s *schedule) now() time.Time { return s.mastersTime(s.settings.clock.Now()) }
