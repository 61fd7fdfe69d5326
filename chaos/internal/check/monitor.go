package check

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// A LeaseBound is an upper bound on how long a client may rely on one acquisition attempt, computed
// from its requests and their replies. Times are on the client's boot-time clock.
type LeaseBound struct {
	Value   string        // identifies the attempt
	Granted time.Duration // when a quorum granted the lock; 0 if none has yet
	Until   time.Duration // expiry of the validity that a quorum granted or extended
	Revoked bool          // a quorum refused an extension because the key is not this client's
}

// Left returns how long the client may still rely on the attempt.
func (b *LeaseBound) Left(now time.Duration) time.Duration {
	if b.Revoked {
		return 0
	}
	return b.Until - now
}

// A LeaseMonitor watches a client's requests and replies and computes the [LeaseBound] for its
// latest attempt. The client must request only one lock at a time. A LeaseMonitor is not safe for
// concurrent use.
type LeaseMonitor struct {
	Quorum   int
	Clock    clock.Clock
	Validity time.Duration // how long a quorum's grant is valid, measured from before the request

	last     LeaseBound
	rounds   []trackedRound // rounds of the latest attempt
	previous []string       // values of earlier attempts, which may still reach a slow master
}

// maxPrevious is the number of earlier attempts that a monitor tracks. A master that lags further
// behind does not reply in time.
const maxPrevious = 16

type trackedRound struct {
	request    *transport.Request
	*sentRound // shared by the variants of one request
}

type sentRound struct {
	Round
	masters []string // to which it has been sent
}

// Left returns how long the client may still rely on its last attempt.
func (m *LeaseMonitor) Left() time.Duration { return m.last.Left(m.Clock.Now().Boot) }

// Sent records that a request has just been sent to a master. An acquire with a new value starts a
// new attempt. Only the latest attempt's acquires and extensions are tracked.
func (m *LeaseMonitor) Sent(master string, r *transport.Request) {
	if r.Op != transport.OpAcquire && r.Op != transport.OpExtend {
		return
	}
	if r.Value != m.last.Value {
		// Ignore a late request from an earlier attempt.
		if r.Op != transport.OpAcquire || slices.Contains(m.previous, r.Value) {
			return
		}
		m.previous = append(m.previous[max(len(m.previous)-maxPrevious, 0):], m.last.Value)
		m.last = LeaseBound{Value: r.Value}
		m.rounds = m.rounds[:0]
	}
	round := m.round(r)
	if round == nil {
		if round = m.roundOfVariant(master, r); round == nil {
			round = &sentRound{Round: m.last.Ask(r.Op, m.Quorum, m.Clock, m.Validity)}
		}
		m.rounds = append(m.rounds, trackedRound{r, round})
	}
	round.masters = append(round.masters, master)
}

// roundOfVariant returns the latest round if r is a variant of its request, and nil otherwise. A
// reader sends a copy with a minimum uptime to each master that may have no vote yet.
func (m *LeaseMonitor) roundOfVariant(master string, r *transport.Request) *sentRound {
	if len(m.rounds) == 0 {
		return nil
	}
	latest := m.rounds[len(m.rounds)-1]
	if latest.op != r.Op || max(latest.request.MinUptime, r.MinUptime) == 0 || slices.Contains(latest.masters, master) {
		return nil
	}
	return latest.sentRound
}

// Replied records a reply. It must be called before the client sees the reply.
func (m *LeaseMonitor) Replied(r *transport.Request, reply transport.Reply) {
	if round := m.round(r); round != nil {
		round.Count(reply)
	}
}

// round returns the round that r belongs to, or nil if r is not part of the latest attempt.
func (m *LeaseMonitor) round(r *transport.Request) *sentRound {
	// Search backward, because a lock that is extended for hours accumulates many rounds.
	for _, round := range slices.Backward(m.rounds) {
		if round.request == r {
			return round.sentRound
		}
	}
	return nil
}

// A Round tallies the replies to one of an attempt's requests, which is sent to all masters.
type Round struct {
	bound         *LeaseBound
	op            transport.Op
	clock         clock.Clock
	until         time.Duration // new expiry if a quorum agrees
	quorum        int
	done, refused int
}

// Ask starts a round at the current time.
func (b *LeaseBound) Ask(op transport.Op, quorum int, c clock.Clock, validity time.Duration) Round {
	return Round{bound: b, op: op, clock: c, until: c.Now().Boot + validity, quorum: quorum}
}

// Count tallies a reply. It must be called before the client sees the reply. An error counts as
// neither a grant nor a refusal. Once a quorum agrees, Count updates the round's [LeaseBound].
func (r *Round) Count(reply transport.Reply) {
	switch {
	case reply.Err != nil:
		return
	case reply.Status == transport.Done:
		r.done++
	default:
		r.refused++
	}
	b := r.bound
	if r.op == transport.OpExtend {
		b.Revoked = b.Revoked || r.refused == r.quorum
	}
	prolongs := r.op == transport.OpAcquire || r.op == transport.OpExtend
	if prolongs && r.done == r.quorum {
		b.Until = max(b.Until, r.until)
		if b.Granted == 0 {
			b.Granted = r.clock.Now().Boot
		}
	}
}
