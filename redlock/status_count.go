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

// A count makes the status of a slot from what each master says. It sends nothing, and reads no clock.
type count struct {
	*Status
	tokensAreTimes bool
	views          []masterView

	free, failed int
	agreements   [][]masterView // groups of masters that report the same holder
}

func (c *count) slotStatus() SlotStatus {
	s := SlotStatus{Left: UnknownLeft}
	byStatement := map[string][]masterView{}
	for _, m := range c.views {
		switch s.Masters = append(s.Masters, m.MasterStatus); m.State {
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
		if c.agreements = append(c.agreements, byStatement[statement]); c.lacks(byStatement[statement]) < c.lacks(largest) {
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
	if s.Holders = c.holders(s.State); len(s.Holders) == 1 && s.Holder != "" && s.Holder != transport.SharedHolder {
		s.Holder = cmp.Or(s.Holders[0].Owner, unknownOwner) + s.Holders[0].suffix() // only some masters may have the suffix
	}
	s.Summary = c.summary(&s, largest)
	return s
}

// quorumOf returns how many masters an agreement needs. A holder with other settings may need fewer than this client.
func (c *count) quorumOf(agreement []masterView) int {
	quorum := c.Quorum
	for _, m := range agreement {
		for _, h := range m.holders {
			quorum = min(quorum, h.quorum)
		}
	}
	return quorum
}

// lacks returns how many more masters an agreement needs.
func (c *count) lacks(agreement []masterView) int { return c.quorumOf(agreement) - len(agreement) }

// setAgreement sets the status of a slot on which these masters, a quorum, agree.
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

// quorumLife returns the time after which fewer than a quorum of these keys exist. If they are fewer already, it returns the longest life.
func quorumLife(lives []time.Duration, quorum int) time.Duration {
	if slices.Sort(lives); len(lives) < quorum {
		return lives[len(lives)-1]
	}
	return lives[len(lives)-quorum]
}

// tokenOf returns the token that one of a holder's masters has noted, or else the one that a quorum has, or 0.
func tokenOf(masters []masterView, quorum int) (token Token) {
	votes := map[Token]int{}
	for _, m := range masters {
		if m.noted {
			return m.token
		}
		if votes[m.token]++; votes[m.token] == quorum {
			token = m.token
		}
	}
	return token
}

// leastToken stands in for a token that is not known. An extension raises each counter to the token, so the least one is the nearest.
func leastToken(masters []masterView) (least Token) {
	for _, m := range masters {
		if least == 0 || 0 < m.token && m.token < least {
			least = m.token
		}
	}
	return least
}

// A tally has what the masters say about one holder.
type tally struct {
	Holder
	lives []time.Duration
	views []masterView
}

// holders returns the holders that have a quorum, may have one, or are part of a split.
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
	if state == StateUnknown && c.quorumAnswered() { // the masters that answer are split, if no holder can have a quorum
		split = !slices.ContainsFunc(slices.Collect(maps.Values(tallies)), c.mayHaveQuorum)
	}
	for _, id := range slices.Sorted(maps.Keys(tallies)) {
		t := tallies[id]
		t.Masters, t.Left, t.Token = len(t.lives), quorumLife(t.lives, t.quorum), tokenOf(t.views, t.quorum)
		t.Since = c.since(cmp.Or(t.Token, leastToken(t.views)))
		if split || state != StateFree && c.mayHaveQuorum(t) {
			all = append(all, t.Holder)
		}
	}
	slices.SortStableFunc(all, func(a, b Holder) int { return cmp.Compare(a.Owner, b.Owner) })
	return all
}

func (c *count) mayHaveQuorum(t *tally) bool {
	if t.Kind == HolderOtherType && t.Left == NoLimit { // its masters are among those that have failed
		return c.failed >= c.Quorum
	}
	return len(t.lives)+c.failed >= t.quorum
}

func (c *count) quorumAnswered() bool { return len(c.views)-c.failed >= c.Quorum }

// since reads a token as a time. It returns zero for a mere count, and for a counter that is ahead of the clocks.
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

func hasOtherData(m MasterStatus) bool {
	cause := transport.CauseOf(m.Err)
	return cause == transport.CauseBadCounter || cause == transport.CauseWrongType
}

// details returns how many masters say what.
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
