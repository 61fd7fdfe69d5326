package redlock

import (
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// MaxSlots is the limit of [WithSlots]. Each request names the keys of all slots.
const MaxSlots = 256

// WithSlots lets up to n callers hold the lock at the same time, like a semaphore. Each gets one of n slots, see [Lock.Slot]. A slot is an
// ordinary lock with its own tokens. So the resource must keep the largest token of each slot.
//
// Slot 0 is the lock without this option. If clients use different values of n, the largest one is the limit. Default 1. docs/several-holders.md has
// the rules.
func WithSlots(n int) Option { return Option{set: func(s *settings) { s.slots = n }} }

// WithShared acquires the lock as a reader. Any number of readers can hold it at the same time, and they have the same token. A caller
// without this option is a writer, and holds the lock alone. New readers wait behind a writer that waits.
//
// A reader cannot become a writer: release the lock first. The client refuses this option with [WithSlots], [WithMinHold] and
// [Client.Lead]. docs/several-holders.md has the rules.
func WithShared() Option { return Option{set: func(s *settings) { s.shared = true }} }

// WithExclusive undoes [WithSlots] and [WithShared], for example those of the client. It is the default.
func WithExclusive() Option { return Option{set: func(s *settings) { s.slots, s.shared = 1, false }} }

// Slot returns the slot of a lock with [WithSlots], from 0 to n-1. It returns 0 for other locks.
func (l *Lock) Slot() int { return int(l.grant.claim.kind.Slot) }

// exclusive reports whether the lock has at most one holder.
func (s *settings) exclusive() bool { return s.slots == 1 && !s.shared }

func (s *settings) kind() transport.Kind {
	if s.slots > 1 {
		return transport.Kind{Slots: int16(s.slots)}
	}
	return transport.Kind{Shared: s.shared}
}

func (s *settings) checkKind() error {
	switch {
	case s.slots < 1 || s.slots > MaxSlots:
		return invalid("the number of slots %d is not between 1 and %d", s.slots, MaxSlots)
	case s.shared && s.slots > 1:
		return invalid("a shared lock has no slots: it admits any number of readers")
	case s.shared && s.minHold > 0:
		return invalid("a shared lock has no minimum hold: it would not keep another reader out")
	case s.strict && !s.exclusive():
		return invalid("strict mode has no slots and no shared locks; use a rejoin delay")
	}
	return nil
}

// proposal returns the token that an acquire proposes. It is above the counters, so that all masters grant the same token. Readers propose
// whole seconds. So the masters agree even if another reader comes first to each of them. A reader that has closed the gate comes alone.
func (s *settings) proposal(masterTime int64, ticket string) Token {
	if s.shared && (ticket == "" || transport.Reads(ticket)) {
		masterTime -= masterTime % time.Second.Microseconds()
	}
	return max(masterTime, 1)
}
