package redlock

import (
	"cmp"
	"context"
	"errors"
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

// punctual is how soon after a period's beginning a caller must have asked for the job's lock to count as one
// of the first. A caller that has lost the race asks again only after a longer pause.
const punctual = 100 * time.Millisecond

var errPeriodEnded = errors.New("the period ended before its job could start")

// settle takes the period's mark or finds that another caller has. It returns the released mark if the holder
// of l must run the job. After an error, the period may still be open.
func (s *schedule) settle(ctx context.Context, l *Lock, p period) (mark *Lock, err error) {
	previous := s.before(p.due)
	if s.settled.Equal(previous) && s.mastersTime(l.grant.claim.start).Sub(p.due) < punctual {
		// The usual winner needs no look: a mark would be too new to have been lost, and this caller has
		// already seen how the previous run ended.
		if mark, err = s.takeMark(ctx, l, p, s.settings.owner); mark != nil || err != nil {
			return mark, err
		}
	}
	seen, err := s.look(ctx, p, previous)
	if err != nil {
		return nil, err
	}
	s.reportAbandoned(ctx, l, p, &seen.last)
	wasWaiting := s.waitingSince().Before(p.due)
	// An operator reruns a period by revoking its mark and starting a new caller, which must ignore the record.
	mayBeRerun := seen.current == markMissing && !wasWaiting
	if seen.current >= markSkipped || seen.last.Due.Equal(p.due) && !mayBeRerun {
		if wasWaiting { // a later caller may just bring the job's new schedule
			s.reportLostPeriod(p, seen)
		}
		return nil, nil
	}
	if seen.previous == markMissing && !wasWaiting {
		return nil, s.skipFirst(ctx, l, p, seen.last)
	}
	if mark, err = s.takeMark(ctx, l, p, s.settings.owner); mark != nil && seen.previous < markSkipped {
		slog.Warn("redlock: no instance took a job's previous period", "name", s.name, "due", previous)
		s.traceSkipped(seen.last, previous)
	}
	return mark, err
}

// skipFirst takes a period's mark without a run, because another scheduler may have run that period. The mark
// makes even a caller that starts during the next period run that one.
func (s *schedule) skipFirst(ctx context.Context, l *Lock, p period, last keyspace.Run) error {
	if mark, err := s.takeMark(ctx, l, p, keyspace.SkippedOwner); mark == nil {
		return err
	}
	slog.Warn("redlock: a job has no mark of its previous period, and starts with the next", "name", s.name, "due", p.end)
	s.traceSkipped(last, p.due)
	if own := s.calendar.String(); last.Result != "" && last.Schedule != own { // or the job would look overdue
		last.Schedule, last.NextDue = own, p.end
		s.ask(ctx, s.stallLimit(p), s.record(p, last))
	}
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
// for the job's lock would then repeat the period. It returns nil after a short run, or if the hold is over.
func restoreMark(mark *Lock, took time.Duration) []transport.Request {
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
