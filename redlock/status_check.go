package redlock

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// findBadKeys adds a finding for each usable master on which a key keeps clients from one of these locks until an operator acts.
func (c *Client) findBadKeys(ctx context.Context, health *Health, names []string) {
	s := *c.settings
	if s.timeout == derived {
		s.masterTimeout = max(s.masterTimeout, time.Second) // as for the rest of a check
	}
	down := make([]error, len(health.Masters))
	for i, m := range health.Masters {
		if len(m.Errors) > 0 {
			down[i] = m.Errors[0]
		}
	}
	for _, name := range names {
		l := newLook(c.core, &s, name)
		copy(l.down, down)
		status := l.status(ctx, false)
		for i := range health.Masters {
			if down[i] == nil {
				addKeyFinding(&health.Masters[i], l, status, i)
			}
		}
		down = l.down
	}
}

// addKeyFinding adds the worst finding about the keys of a lock on one master.
func addKeyFinding(m *MasterHealth, l *look, status Status, master int) {
	if err := l.down[master]; err != nil {
		m.Add(Finding{Code: FindingNoAnswer, Err: fmt.Errorf("did not show the keys of lock %q: %w", l.name, err)})
		return
	}
	var findings []Finding
	for number, slot := range status.Slots {
		key := transport.SlotKey(l.name, number)
		counter := l.settings.counterKey(key)
		otherType := transport.CauseOf(l.replies[key][master].Err) == transport.CauseWrongType
		add := func(code FindingCode, format string, args ...any) {
			findings = append(findings, Finding{Code: code, Err: fmt.Errorf(format, args...)})
		}
		switch seen := slot.Masters[master]; {
		case otherType && seen.State == StateHeld:
			add(FindingOtherType, "has data of another type under the key %q, so the lock is taken until that expires", key)
		case otherType:
			add(FindingBadKey, "has data of another type under the key %q, so it cannot grant that lock", key)
		case hasOtherData(seen):
			add(FindingBadKey, "has something other than a counter under the key %q, so it cannot grant that lock", counter)
		case seen.Left == NoLimit:
			add(FindingBadKey, "has the key %q without an expiry, so that lock may never become free", key)
		}
	}
	if len(findings) > 0 {
		m.Add(findings[max(slices.IndexFunc(findings, func(f Finding) bool { return f.Code == FindingBadKey }), 0)])
	}
}
