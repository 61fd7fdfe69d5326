package redlock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/checked"
)

// DefaultStuckAfter is the default of both bounds of [WithStuckAfter].
const DefaultStuckAfter = 24 * time.Hour

// A StuckError says that a lock will not become free by itself in the time that [WithStuckAfter]
// allows, or that the masters cannot rule this out. It matches ErrHeld.
type StuckError struct {
	// Name is the name of the lock.
	Name string

	// Reasons has a sentence for each slot, which tells people why the slot is stuck.
	Reasons []string

	// Undated has the holders whose age the masters do not show. If there are any, the lock may or
	// may not be stuck.
	Undated []Holder
}

func (e *StuckError) Error() string {
	verb := "is"
	if len(e.Undated) > 0 {
		verb = "may be"
	}
	return fmt.Sprintf("redlock: lock %q %s stuck: %s", e.Name, verb, strings.Join(e.Reasons, "; "))
}

// Unwrap returns ErrHeld.
func (e *StuckError) Unwrap() error { return ErrHeld }

// CheckStuck checks once whether a lock is stuck for a caller with these options; see
// [WithStuckAfter]. It is for a program that ends after one refusal. In a program that keeps
// running, the client checks by itself; see [Trace].Stuck.
//
// CheckStuck returns nil only if it knows that the lock is not stuck. Otherwise it returns a
// *[StuckError], or an error of [Client.Status]. Once a quorum has answered, one master that shows
// the holder's age is enough, even if the holder's other masters are down. If the client's Redis
// user may not run PTTL, CheckStuck judges only the holder's age, and not the key's expiry.
func (c *Client) CheckStuck(ctx context.Context, name string, opts ...Option) error {
	name = strings.Clone(name)
	s, err := c.settingsFor(ctx, name, opts)
	if err != nil {
		return err
	}
	c.core.beginWork()
	defer c.core.endWork()
	status := newStatusRead(c.core, s, name).status(ctx, false)
	if ctx.Err() != nil {
		return contextError(ctx, "status", name)
	}
	bounds, known := s.stuckBounds(), status
	known.Slots = slices.DeleteFunc(slices.Clone(status.Slots), status.lacksAnswers)
	if bounds.judge(known, nil) == nil {
		return nil
	}
	stuck := bounds.judge(status, nil)
	surelyStuck := stuck != nil && len(stuck.Undated) == 0
	if i := slices.IndexFunc(status.Slots, status.lacksAnswers); i >= 0 && !surelyStuck {
		return status.slotErr(status.Slots[i])
	}
	return stuck
}

// lacksAnswers reports whether the state of a slot is unknown because fewer masters than a quorum
// have answered.
func (s Status) lacksAnswers(slot SlotStatus) bool {
	return slot.State == StateUnknown && slot.answered() < s.Quorum
}

// stuckBounds has the arguments of [WithStuckAfter]: the longest time for which a holder may have
// had a lock, and the longest time that its key may have left.
type stuckBounds struct{ age, left time.Duration }

func (b stuckBounds) check() error {
	for _, bound := range []time.Duration{b.age, b.left} {
		if bound < 0 {
			return invalid("the bound %v for a stuck lock is negative", bound)
		}
		if lacksUnit(bound) {
			return missingUnit("the bound for a stuck lock", bound)
		}
	}
	return nil
}

// stuckBounds returns the bounds of [WithStuckAfter], with the default in place of each 0.
func (s *settings) stuckBounds() stuckBounds {
	usual := max(DefaultStuckAfter, 2*s.keyLife)
	if s.extendLimit <= MaxTTL {
		usual = max(usual, 2*s.extendLimit)
	}
	return stuckBounds{cmp.Or(s.stuckAfter.age, usual), cmp.Or(s.stuckAfter.left, usual)}
}

// judge returns an error that says why a lock is or may be stuck. It returns nil if at least one
// slot is not stuck. seenFor says, by a holder's value, for how long this client has seen that
// holder. judge uses that time as the holder's age if the masters do not show the age.
func (b stuckBounds) judge(status Status, seenFor map[string]time.Duration) *StuckError {
	stuck := &StuckError{Name: status.Name}
	for _, slot := range status.Slots {
		reason := b.lastsTooLong(slot, status.Quorum)
		// Trust the age only if a quorum has answered, because one master may have a wrong clock.
		if !status.lacksAnswers(slot) {
			reason = cmp.Or(b.tooOld(status.Time, slot.Holders, seenFor), reason)
		}
		if reason == "" {
			i := slices.IndexFunc(slot.Holders, func(h Holder) bool { return h.Since.IsZero() && !h.Finished })
			if i < 0 || b.age == NoLimit {
				return nil
			}
			stuck.Undated = append(stuck.Undated, slot.Holders[i])
			reason = fmt.Sprintf("the masters do not show since when %v has had it", slot.Holders[i])
		}
		stuck.Reasons = append(stuck.Reasons, reason)
	}
	return stuck
}

// tooOld describes the first holder that has had its lock for longer than b.age. It returns "" if
// there is none.
func (b stuckBounds) tooOld(now time.Time, holders []Holder, seenFor map[string]time.Duration) string {
	for _, h := range holders {
		age, precision := now.Sub(h.Since), "about"
		if h.Since.IsZero() {
			age, precision = seenFor[*h.value], "at least"
		}
		if age > b.age && !h.Finished {
			return fmt.Sprintf("it has been held for %s %v, and %v has it", precision, age.Round(time.Second), h)
		}
	}
	return ""
}

// lastsTooLong describes the keys of a slot that expire later than b.left allows, or never. It
// returns "" if there are none, or if the other masters can still form a quorum.
func (b stuckBounds) lastsTooLong(slot SlotStatus, quorum int) string {
	var lasting []time.Duration
	usable := 0
	for _, m := range slot.Masters {
		if m.Left > b.left || m.Left == NoLimit {
			lasting = append(lasting, m.Left)
		} else if m.State != StateUnknown {
			usable++
		}
	}
	if len(lasting) == 0 || usable >= quorum {
		return ""
	}
	end := "has no expiry"
	if first := slices.Min(lasting); first != NoLimit {
		end = fmt.Sprint("expires only in ", first.Round(time.Second))
	}
	keeper := slot.Summary
	if len(slot.Holders) == 1 && slot.State == StateHeld {
		keeper = fmt.Sprint("it has ", slot.Holders[0])
		if slot.Holders[0].Revocable() {
			keeper = fmt.Sprint("it belongs to ", slot.Holders[0])
		}
	}
	return fmt.Sprintf("its key %s on %d of %d masters; %s", end, len(lasting), len(slot.Masters), keeper)
}

const (
	// The client checks a lock that has kept callers out for firstStuckCheck, and then once per
	// stuckCheckPause.
	firstStuckCheck = 5 * time.Second
	stuckCheckPause = time.Minute

	// maxRefusedLocks is the number of locks that a stuckWatch remembers. It bounds the memory of a
	// client whose callers are refused under more and more names.
	maxRefusedLocks = 1024
)

// A stuckWatch remembers the locks that have kept callers out, and decides when the client checks
// whether one of them is stuck. It has no timer: only a caller that waits or is refused causes a
// check.
type stuckWatch struct {
	// mu guards locks, and the fields of each refusedLock.
	mu checked.Mutex

	// locks has the locks that have kept callers out, by name.
	locks map[string]*refusedLock
}

// A refusedLock is a lock that has kept a caller out. Its times are on the boot-time clock.
type refusedLock struct {
	// nextCheck is the earliest time at which the client checks the lock.
	nextCheck time.Duration

	// firstSeen maps the value of each holder of the last check to the time at which the client
	// first saw it. The client needs this for the holders whose age the masters do not show.
	firstSeen map[string]time.Duration
}

// noteRefusal runs at the end of a call, with the call's error. If the call has failed because the
// lock is held, noteRefusal passes that on to keptOut, which checks whether the lock is stuck.
func (a *acquisition) noteRefusal(err error) {
	if errors.Is(err, ErrHeld) {
		a.client.core.keptOut(a.name, a.settings, a.client.core.since(a.start))
	}
}

// keptOut notes that a caller has waited for a held lock for the given time. If a check of the lock
// is due, keptOut starts it in the background, and that check reports the lock if it is stuck.
func (c *core) keptOut(name string, s *settings, waited time.Duration) {
	if c.closed() {
		return
	}
	l, due := c.stuck.note(name, c.clock.Now().Boot, waited)
	if !due {
		return
	}
	c.runInBackground(func() {
		status := newStatusRead(c, s, name).status(c.lifetime, false)
		stuck := s.stuckBounds().judge(status, c.stuck.seenFor(l, status, c.clock.Now().Boot))
		// If a holder's age is unknown, a later check can count it from this one.
		if stuck == nil || len(stuck.Undated) > 0 {
			return
		}
		report := s.trace.Stuck
		if report == nil {
			report = LogTrace(nil).Stuck
		}
		report(name, stuck)
	})
}

// note returns the record of a lock that has kept a caller out, and creates the record if
// necessary. It also reports whether a check is due, and in that case schedules the next one.
func (w *stuckWatch) note(name string, now, waited time.Duration) (l *refusedLock, due bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if l = w.locks[name]; l == nil {
		w.makeRoom()
		l = &refusedLock{nextCheck: now - waited + firstStuckCheck}
		w.locks[name] = l
	}
	if due = now >= l.nextCheck; due {
		l.nextCheck = now + stuckCheckPause
	}
	return l, due
}

// makeRoom drops a lock if the watch is full. It drops a random one, so that even a lock that
// callers seldom ask for has a chance to stay until its check. The caller holds w.mu.
func (w *stuckWatch) makeRoom() {
	if w.locks == nil {
		w.locks = map[string]*refusedLock{}
	}
	for name := range w.locks {
		if len(w.locks) < maxRefusedLocks {
			return
		}
		delete(w.locks, name)
	}
}

// seenFor records the holders of a status in l. It returns, for the value of each holder, how long
// ago the client first saw that holder.
func (w *stuckWatch) seenFor(l *refusedLock, status Status, now time.Duration) map[string]time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	firstSeen, ages := map[string]time.Duration{}, map[string]time.Duration{}
	for _, h := range status.Holders {
		first, known := l.firstSeen[*h.value]
		if !known {
			first = now
		}
		firstSeen[*h.value], ages[*h.value] = first, now-first
	}
	if status.State != StateUnknown {
		l.firstSeen = firstSeen
	}
	return ages
}
