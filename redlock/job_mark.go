package redlock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock/internal/lease"
)

// A mark records that a job's period is taken. It is an ordinary lock whose minimum hold outlasts the
// period, so only one caller can acquire it while the period is current.
//
// A mark lives for so long that masters may restart empty in its time, and they vote again after one TTL. So
// a caller that is late first reads the mark on all masters (see job_look.go), and one that has it is enough.

// clockMargin is how far the masters' clocks may disagree or go back without repeating a period.
const clockMargin = 10 * time.Minute

var errPeriodEnded = errors.New("the period ended before its job could start")

// settle takes the period's mark, or finds that the period must not have a first run. It returns the released mark if
// the holder of l must run the job. After an error, the period may still be open.
func (s *schedule) settle(ctx context.Context, l *Lock, p period, seen *sight) (mark *Lock, err error) {
	next, wasWaiting := s.dueAfter(seen.last, p), s.waitingSince().Before(p.due)
	if next.Equal(p.due) {
		seen.previous = markReleased
	}
	switch {
	case seen.current >= markSkipped || p.due.Before(next):
		s.presumeRun(ctx, l, p, seen, nil)
		if wasWaiting {
			s.reportLostPeriod(p, *seen)
		}
		if !wasWaiting || seen.last.HasRun() && seen.last.Due.Before(p.due) { // this caller may bring the job's new schedule
			s.announce(ctx, l, p, seen)
		}
		return nil, nil
	case !wasWaiting && seen.previous == markMissing && seen.runner == "":
		return nil, s.skipFirst(ctx, l, p, seen)
	case !wasWaiting && seen.current == markMissing && s.settings.jobRetries == 0 && s.mayHaveLostMark(p):
		// This leaves no mark, because a caller that has waited through the restart may still run p.
		s.report(slog.LevelError, logSkippedByNew, p.due, 0,
			fmt.Errorf("%w: the masters have restarted without an append-only file, and may have lost a run; "+
				"if the period has had none, run the job by hand", ErrNotRun))
		return nil, nil
	}

	switch mark, err = s.takeMark(ctx, l, p, s.runner(*seen)); {
	case errors.Is(err, ErrHeld):
		return nil, s.presumeRun(ctx, l, p, seen, err)
	case mark == nil:
	case seen.previous < markSkipped:
		previous := s.before(p.due)
		slog.Warn("redlock: no instance took a job's previous period", "name", s.name, "due", previous)
		s.traceSkipped(seen.last, previous)
	case !wasWaiting && seen.last.HasRun() && seen.last.Schedule != s.calendar.String():
		slog.Warn("redlock: a job's new schedule starts a run at once", "name", s.name, "due", p.due, "last_due", seen.last.Due)
	}
	return mark, err
}

// runner returns the owner of a mark that this caller takes for a run.
func (s *schedule) runner(seen sight) string {
	if s.retriesFor(seen) > 0 {
		return keyspace.OwnerWithRetries(s.settings.owner)
	}
	return s.settings.owner
}

// mayHaveLostMark reports whether a quorum has started within p, and so may have loaded snapshots from before its run.
func (s *schedule) mayHaveLostMark(p period) bool {
	now, restarted := s.settings.clock.Now(), 0
	began := now.Boot - s.mastersTime(now).Sub(p.due)
	for master := range s.client.core.Masters.Len() {
		if s.client.core.voters.History.StartedWithoutFile(master, began) {
			restarted++
		}
	}
	return restarted >= s.settings.need
}

// skipFirst takes a period's mark without a run, because another scheduler may have run that period. The mark
// makes even a caller that starts during the next period run that one.
func (s *schedule) skipFirst(ctx context.Context, l *Lock, p period, seen *sight) error {
	if mark, err := s.takeMark(ctx, l, p, keyspace.SkippedOwner); mark == nil {
		return err
	}
	slog.Warn("redlock: a job has no mark of its previous period, and starts with the next", "name", s.name, "due", p.end)
	s.traceSkipped(seen.last, p.due)
	s.announce(ctx, l, p, seen)
	return nil
}

// takeMark returns the period's released mark if the holder of l has taken it, under the given owner's name.
// If both results are nil, another caller has taken it for good.
func (s *schedule) takeMark(ctx context.Context, l *Lock, p period, owner string) (*Lock, error) {
	underLock := withGrant(ctx, l.grant) // so that the gate prefers the mark to other jobs' locks
	mark, err := s.client.TryAcquire(underLock, keyspace.MarkName(s.name, p.due), append(slices.Clip(s.opts), s.asMark(p, owner))...)
	if err != nil {
		// Only a released mark is final. Any other key may be a failed attempt's, and about to expire.
		if refusal, ok := errors.AsType[*QuorumError](err); ok && keyspace.IsKept(refusal.Owner) {
			return nil, nil
		}
		return nil, err
	}
	defer mark.Release(context.WithoutCancel(ctx))
	err = cmp.Or(mark.Err(), l.Err(), context.Cause(ctx))
	if !s.isCurrent(p, mark) {
		// After a long pause, the mark may have been free only because another caller's has expired.
		err = errPeriodEnded
	}
	if err != nil {
		mark.CancelMinHold()
		return nil, err
	}
	return mark, nil
}

// isCurrent reports whether the period is current by the estimate of all masters' clocks, which
// outvotes wrong ones, and also by the replies for its mark, which no earlier pause can have falsified.
func (s *schedule) isCurrent(p period, mark *Lock) bool {
	recent := s.client.core.Masters.RecentTime(mark.grant.claim.start, s.settings.clock.Now())
	return p.contains(s.now()) && p.contains(time.UnixMicro(recent))
}

// markLife returns how long a period's mark must stay. The next period looks for it until that one ends.
func (s *schedule) markLife(p period) time.Duration {
	return s.calendar.Next(p.end).Sub(p.due) + clockMargin
}

// asMark returns the option that turns the settings of the job's lock into those of a period's mark.
func (s *schedule) asMark(p period, owner string) Option {
	hold := min(s.markLife(p), MaxTTL) // for a yearly job, the record stands in for the previous mark
	return Option{set: func(mark *settings) {
		mark.minHold = hold
		mark.owner = owner
		mark.givenRetention = derived // counters that never expire would pile up, one per period
		if mark.rejoinDelay < mark.minHold {
			mark.rejoinDelay = 0 // it would be refused; the job's lock has waited for it
		}
		// Nothing may block between the last check and the job's start.
		mark.releaseReturnsAtOnce = true
		// A mark is not one of the user's locks, and is meant to stay.
		mark.trace, mark.stuckAfter = noTrace, stuckBounds{NoLimit, NoLimit}
	}}
}

// restoreMark returns the request that puts a released mark on the masters that lack it, after a run of the
// given length. During a long run, all of them may have restarted in turn, and a caller that has only waited
// for the job's lock would then repeat the period. It returns nil after a short run, if the hold is over, or
// for a retry, whose mark is nil.
func restoreMark(mark *Lock, took time.Duration) []transport.Request {
	if mark == nil {
		return nil
	}
	c := mark.grant.claim
	left := lease.KeepUntil(c.start.Boot+c.settings.minHold, c.core.Clock.Now())
	if left == 0 || took < time.Second {
		return nil
	}
	return []transport.Request{{
		Op: transport.OpRepair, Name: c.name, Value: c.value + transport.KeptSuffix,
		Token: mark.Token(), TTL: left, Retention: c.settings.retention,
	}}
}
