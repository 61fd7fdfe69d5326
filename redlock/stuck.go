package redlock

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// DefaultStuckAfter is the default of both bounds of [WithStuckAfter].
const DefaultStuckAfter = 24 * time.Hour

// WithStuckAfter sets when a caller regards the lock of another one as stuck: if that holder has had it for longer than age, or if its key
// expires in more than left. A key without an expiry is always stuck. With slots, each slot must be stuck. The client only reports such a
// lock, see [Trace].Stuck.
//
// [NoLimit] removes a bound, and 0 is the default: 24 hours, or twice the caller's TTL, minimum hold or limit of [WithAutoExtend] if that is
// longer. A leader may stay for good, so [Client.Lead] ignores the age unless that call gets this option.
func WithStuckAfter(age, left time.Duration) Option {
	return Option{set: func(s *settings) { s.stuckAfter = stuckBounds{age, left} }}
}

// A StuckError says that a lock will not end by itself, or that the masters cannot rule that out. It matches ErrHeld.
type StuckError struct {
	Name    string
	Reasons []string // for people, one for each slot
	Undated []Holder // whose age is not known; if there are any, the lock may or may not be stuck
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

// CheckStuck looks once whether a lock is stuck for a caller with these options, see [WithStuckAfter]. It is for a program that ends after
// one refusal. In other programs the client looks by itself, see [Trace].Stuck.
//
// CheckStuck returns nil only if it knows that the lock is not stuck. Otherwise it returns a *[StuckError], or an error of [Client.Status].
// For a user without the right to PTTL, it judges only the age.
func (c *Client) CheckStuck(ctx context.Context, name string, opts ...Option) error {
	s, err := c.settingsFor(ctx, name, opts)
	if err != nil {
		return err
	}
	c.core.beginWork()
	defer c.core.endWork()
	status := newLook(c.core, s, name).status(ctx, false)
	if ctx.Err() != nil {
		return contextError(ctx, "status", name)
	}
	bounds, known := s.stuckBounds(), status
	isUnknown := func(slot SlotStatus) bool { return slot.State == StateUnknown }
	if known.Slots = slices.DeleteFunc(slices.Clone(status.Slots), isUnknown); bounds.judge(known, nil) == nil {
		return nil
	}
	stuck := bounds.judge(status, nil)
	if i := slices.IndexFunc(status.Slots, isUnknown); i >= 0 && (stuck == nil || len(stuck.Undated) > 0) {
		return status.slotErr(status.Slots[i])
	}
	return stuck
}

// stuckBounds has the arguments of [WithStuckAfter].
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

// stuckBounds returns the bounds with their defaults.
func (s *settings) stuckBounds() stuckBounds {
	usual := max(DefaultStuckAfter, 2*s.keyLife)
	if s.extendLimit <= MaxTTL {
		usual = max(usual, 2*s.extendLimit)
	}
	return stuckBounds{cmp.Or(s.stuckAfter.age, usual), cmp.Or(s.stuckAfter.left, usual)}
}

// judge returns nil if a slot will end by itself. seenFor says by value for how long this client has seen a holder.
func (b stuckBounds) judge(status Status, seenFor map[string]time.Duration) *StuckError {
	stuck := &StuckError{Name: status.Name}
	for _, slot := range status.Slots {
		reason := cmp.Or(b.tooOld(status.Time, slot.Holders, seenFor), b.lastsTooLong(slot, status.Quorum))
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

// tooOld describes a holder that has had its lock for too long, or returns "".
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

// lastsTooLong describes keys that leave no quorum for too long, or returns "".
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
