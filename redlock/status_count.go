package redlock

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A count combines what each master says about one slot into a [SlotStatus]. It sends nothing, and
// reads no clock.
type count struct {
	// Status supplies the quorum, the masters' time and the number of waiters.
	*Status

	// tokensAreTimes is set if a token can be read as the time of its grant, as it can outside
	// strict mode.
	tokensAreTimes bool

	// views has what each master says.
	views []masterView

	// free counts the masters without a key, and failed the masters whose state is unknown.
	free, failed int

	// agreements has the other masters, in groups that report the same holder.
	agreements [][]masterView
}

// slotStatus counts the views, and returns the status of the slot.
func (c *count) slotStatus() SlotStatus {
	s := SlotStatus{Left: UnknownLeft}
	byStatement := map[string][]masterView{}
	for _, m := range c.views {
		s.Masters = append(s.Masters, m.MasterStatus)
		switch m.State {
		case StateFree:
			c.free++
		case StateUnknown:
			c.failed++
		default:
			byStatement[m.statement] = append(byStatement[m.statement], m)
		}
	}
	var largest []masterView
	for _, statement := range slices.Sorted(maps.Keys(byStatement)) {
		c.agreements = append(c.agreements, byStatement[statement])
		if c.lacks(byStatement[statement]) < c.lacks(largest) {
			largest = byStatement[statement]
		}
	}
	switch {
	case c.lacks(largest) <= 0:
		c.setAgreement(&s, largest)
	case c.free >= c.Quorum:
		s.State = StateFree
	case c.lacks(largest) <= c.failed || c.free+c.failed >= c.Quorum:
		s.State = StateUnknown
	default:
		s.State = StateSplit
	}
	s.Holders = c.holders(s.State)
	if len(s.Holders) == 1 && s.Holder != "" && s.Holder != transport.SharedHolder {
		// Take the suffix from the combined holder, because only some masters may show it.
		s.Holder = cmp.Or(s.Holders[0].Owner, unknownOwner) + s.Holders[0].suffix()
	}
	s.Summary = c.summary(&s, largest)
	return s
}

// quorumOf returns the quorum that applies to the holder that these masters report. That is this
// client's quorum, unless the holder's value shows that the holder uses a smaller one.
func (c *count) quorumOf(agreement []masterView) int {
	quorum := c.Quorum
	for _, m := range agreement {
		for _, h := range m.holders {
			quorum = min(quorum, h.quorum)
		}
	}
	return quorum
}

// lacks takes the masters that report one holder, and returns how many more masters that holder
// needs for its quorum. The result is 0 or negative if the holder has its quorum.
func (c *count) lacks(agreement []masterView) int { return c.quorumOf(agreement) - len(agreement) }

// setAgreement fills s from the views of a quorum of masters that report the same holder.
func (c *count) setAgreement(s *SlotStatus, masters []masterView) {
	var left []time.Duration
	admitting, quorum := 0, c.quorumOf(masters)
	for _, m := range masters {
		left = append(left, m.Left)
		if !m.writerFirst {
			admitting++
		}
	}
	s.State, s.Holder, s.GateClosed = masters[0].State, masters[0].Holder, admitting < quorum
	s.Left, s.Token = quorumLife(left, quorum), tokenOf(masters, quorum)
}

// quorumLife takes the remaining lives of a holder's keys, and returns the time after which fewer
// keys than a quorum are left. If there are already fewer, it returns the longest life.
func quorumLife(lives []time.Duration, quorum int) time.Duration {
	slices.Sort(lives)
	if len(lives) < quorum {
		return lives[len(lives)-1]
	}
	return lives[len(lives)-quorum]
}

// tokenOf returns a holder's token from the views of its masters, or 0 if the token is not known.
// If a master has stored the token under the [transport.TokenKey], that one master is enough.
// Otherwise a quorum must show the same token.
func tokenOf(masters []masterView, quorum int) (token Token) {
	votes := map[Token]int{}
	for _, m := range masters {
		if m.noted {
			return m.token
		}
		votes[m.token]++
		if votes[m.token] == quorum {
			token = m.token
		}
	}
	return token
}

// leastToken estimates a holder's token if tokenOf cannot tell it, and returns the smallest token
// that the holder's masters show. An extension raises each counter to at least the holder's token,
// so the smallest counter is the closest.
func leastToken(masters []masterView) (least Token) {
	for _, m := range masters {
		smaller := 0 < m.token && m.token < least
		if least == 0 || smaller {
			least = m.token
		}
	}
	return least
}

// A tally has what the masters say about one holder.
type tally struct {
	// Holder is the holder, combined from all masters.
	Holder

	// lives has the time that the holder's key has left on each of its masters.
	lives []time.Duration

	// views has the views of the masters that have the holder's key.
	views []masterView
}

// holders combines the masters' views into the holders of a slot in the given state. It returns the
// holders that have a quorum, may have one, or are part of a split, and so leaves out stray keys
// that block no client.
func (c *count) holders(state State) (all []Holder) {
	tallies := map[string]*tally{}
	for _, m := range c.views {
		counted := map[string]bool{} // a revoked reader of version 0.3 can have two entries
		for _, h := range m.holders {
			id := string(h.Kind) + *h.value
			t := cmp.Or(tallies[id], &tally{Holder: h})
			tallies[id], t.Finished, t.Revoked = t, t.Finished || h.Finished, t.Revoked || h.Revoked
			if !counted[id] {
				counted[id], t.lives, t.views = true, append(t.lives, h.Left), append(t.views, m)
			}
		}
	}
	split := state == StateSplit
	// If no holder can have a quorum even with the failed masters, the others are split.
	if state == StateUnknown && c.quorumAnswered() {
		split = !slices.ContainsFunc(slices.Collect(maps.Values(tallies)), c.mayHaveQuorum)
	}
	for _, id := range slices.Sorted(maps.Keys(tallies)) {
		t := tallies[id]
		t.Masters, t.Left, t.Token = len(t.lives), quorumLife(t.lives, t.quorum), tokenOf(t.views, t.quorum)
		t.Since = c.since(cmp.Or(t.Token, leastToken(t.views)))
		mayHoldLock := state != StateFree && c.mayHaveQuorum(t)
		if split || mayHoldLock {
			all = append(all, t.Holder)
		}
	}
	slices.SortStableFunc(all, func(a, b Holder) int { return cmp.Compare(a.Owner, b.Owner) })
	return all
}

// mayHaveQuorum reports whether a holder has a quorum, or would have one if all masters that have
// failed had its key.
func (c *count) mayHaveQuorum(t *tally) bool {
	// Masters with such data are already counted as failed.
	if t.Kind == HolderOtherType && t.Left == NoLimit {
		return c.failed >= c.Quorum
	}
	return len(t.lives)+c.failed >= t.quorum
}

func (c *count) quorumAnswered() bool { return len(c.views)-c.failed >= c.Quorum }

// since returns when the lock with this token was granted, because a token is usually the masters'
// time in microseconds. It returns the zero time if the token is too small to be a time, or is
// ahead of the masters' clocks by more than [transport.Tolerance].
func (c *count) since(token Token) time.Time {
	const firstYear = 2020
	switch granted := time.UnixMicro(token); {
	case !c.tokensAreTimes || granted.Year() < firstYear || granted.Sub(c.Time) > transport.Tolerance:
		return time.Time{}
	case granted.After(c.Time):
		return c.Time
	default:
		return granted
	}
}

// summary describes a slot in one line. largest is the group of masters whose holder is closest to
// a quorum.
func (c *count) summary(s *SlotStatus, largest []masterView) (text string) {
	switch n := len(c.views); s.State {
	case StateFree:
		text = fmt.Sprintf("free on %d of %d masters (quorum %d)", c.free, n, c.Quorum)
		if len(largest) > 0 {
			text += "; the others have a key of an attempt that is in progress or has failed, or they have missed a release"
		}
	case StateUnknown:
		text = fmt.Sprintf("unknown: too few masters answered (%s)", c.details())
		if len(s.Holders) > 0 && s.Holders[0].Kind == HolderOtherType {
			text = fmt.Sprintf("unknown: the key has data of another type (%s)", c.details())
		} else if slices.ContainsFunc(s.Masters, hasOtherData) {
			text = fmt.Sprintf("unknown: too few masters can grant the lock, and some have other data under its key or its counter (%s)", c.details())
		} else if c.quorumAnswered() {
			text = fmt.Sprintf("unknown: no client can get the lock, because some masters have its key and others fail (%s)", c.details())
		}
	case StateSplit:
		text = fmt.Sprintf("split: no client has the lock, and no client can get it until keys are released or expire (%s)", c.details())
	default:
		text = fmt.Sprintf("%s on %d of %d masters (quorum %d)%s", describeAgreement(s.State, s.Holder), len(largest), n, c.Quorum, s.describeEnd())
		if own := c.quorumOf(largest); own < c.Quorum {
			text += fmt.Sprintf("; the holder has other masters or another quorum, and needs only %d", own)
		}
	}
	if s.Holder == transport.SharedHolder {
		text += fmt.Sprintf("; readers: %d (those of one client with the same owner and TTL count as one)", len(s.Holders))
	}
	if s.GateClosed {
		text += "; a writer has priority, so new readers wait"
	}
	if c.Waiters > 0 {
		text += fmt.Sprintf("; waiting clients: %d", c.Waiters)
	}
	if slices.ContainsFunc(s.Masters, func(m MasterStatus) bool { return m.Holder == unknownOwner }) {
		text += "; an unknown client uses another library, or an older version of this one"
	}
	return text
}

// hasOtherData reports whether a master has unusable data under the lock's key or under its
// counter's key.
func hasOtherData(m MasterStatus) bool {
	cause := transport.CauseOf(m.Err)
	return cause == transport.CauseBadCounter || cause == transport.CauseWrongType
}

// details lists how many masters report each state, such as "held by web-3:4242 on 2, free on 1;
// quorum 2 of 3".
func (c *count) details() string {
	var counts []string
	for _, masters := range c.agreements {
		counts = append(counts, fmt.Sprintf("%s on %d", describeAgreement(masters[0].State, masters[0].Holder), len(masters)))
	}
	if c.free > 0 {
		counts = append(counts, fmt.Sprintf("free on %d", c.free))
	}
	if c.failed > 0 {
		counts = append(counts, fmt.Sprintf("errors from %d", c.failed))
	}
	return fmt.Sprintf("%s; quorum %d of %d", strings.Join(counts, ", "), c.Quorum, len(c.views))
}

// describeAgreement returns the words with which a summary names a holder or a reservation, such as
// "held by web-3:4242".
func describeAgreement(state State, holder string) string {
	switch {
	case state == StateReserved:
		return "reserved for a waiting client"
	case holder == transport.SharedHolder:
		return "held by readers"
	case holder == unknownOwner:
		return "held by an unknown client"
	}
	return "held by " + holder
}

// describeEnd returns the end of a summary, which says how long the slot stays taken.
func (s *SlotStatus) describeEnd() string {
	mayExtend := slices.ContainsFunc(s.Holders, func(h Holder) bool { return !h.Finished && !h.Revoked })
	switch {
	case s.Left == UnknownLeft:
		return ""
	case s.Left == NoLimit:
		return ", without an expiry"
	case mayExtend:
		return fmt.Sprintf(", for another %v unless it is extended", s.Left)
	}
	return fmt.Sprintf(", for another %v", s.Left)
}
