package vote

import (
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/internal/rejoin"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// A Reply is a master's response to a request, or the error that occurred instead.
type Reply struct {
	transport.Reply

	// Master is the master's index in the client's list.
	Master int

	// Delay is the time until the master's votes count again. It is zero if they already do.
	Delay rejoin.Delay

	// Misfits lists the holders in the reply that veto a ballot on their slot. See veto.go.
	Misfits []string
}

// An Answer classifies a reply for counting.
type Answer uint8

const (
	Pending   Answer = iota // the master has not replied yet
	Failed                  // an error, or no usable reply
	Granted                 // the master carried out the request
	Held                    // another client holds the key
	Gone                    // the master has no key for the lock
	Ahead                   // this client holds the key, but the counter exceeds the token
	Elsewhere               // not held by others, but the selected slot or token was not granted
)

// A Vote is the part of a reply that a ballot keeps.
type Vote struct {
	// Answer is the master's answer with respect to the slot or token selected by the [Choice].
	Answer Answer

	// Stray is set if the master granted a slot or token other than the selected one. The vote is
	// not a yes, but it leaves a key on the master that the client must release.
	Stray bool

	veto vetoState

	// cause and delaySeconds are the compact form of [Vote.Delay].
	cause        rejoin.Cause
	delaySeconds int32

	// Holder is the value of the other client's key, if the answer is Held.
	Holder string

	// Quiet is how long a waiter may sleep, or 0 if unknown. The other client's key will remain for
	// that long unless it is released, which wakes the waiter.
	Quiet time.Duration

	// Err is the cause of a Failed answer.
	Err error

	// server identifies the server that answered, so that a server with two addresses votes once.
	server transport.Server
}

// vote converts r to a vote, which a [Choice] may then revise.
func (r *Reply) vote() Vote {
	v := Vote{
		Holder: r.Holder,
		Quiet:  r.Quiet,
		Err:    r.Err,
		server: r.Server,
	}
	v.setDelay(r.Delay)
	switch {
	case r.Err != nil:
		v.Answer = Failed
	case r.Status == transport.Done:
		v.Answer = Granted
	case r.Status == transport.Held:
		v.Answer = Held
	case r.Status == transport.Gone:
		v.Answer = Gone
	case r.Status == transport.Ahead:
		v.Answer = Ahead
	default:
		v.Answer, v.Err = Failed, fmt.Errorf("unknown status %v", r.Status)
	}
	return v
}

// Delay returns the time until the master's votes count again. The vote counts only if it is zero.
func (v Vote) Delay() rejoin.Delay {
	return rejoin.Delay{Left: time.Duration(v.delaySeconds) * time.Second, Cause: v.cause}
}

func (v *Vote) setDelay(d rejoin.Delay) { v.cause, v.delaySeconds = d.Cause, int32(d.Left/time.Second) }

// counts reports whether a received vote is valid. Votes cast during a master's delay are not,
// because the master may have lost a current holder's key (exclusion.md).
func (v Vote) counts() bool { return v.Answer != Failed && v.delaySeconds == 0 }

// Refused reports whether the master replied that another client holds the key.
func (v Vote) Refused() bool { return v.Answer == Held }

// Lacks reports whether the master is missing this client's key or token even though no other
// client holds the key there.
func (v Vote) Lacks() bool { return v.Answer == Gone || v.Answer == Ahead || v.Answer == Elsewhere }

// HasKey reports whether an acquire set a key on the master.
func (v Vote) HasKey() bool { return v.Answer == Granted || v.Stray }

// MayHaveKey reports whether an acquire may have set a key on the master, or may still do so.
func (v Vote) MayHaveKey() bool { return v.Answer != Held || v.Stray }

// BacksLease reports whether a lease or token depends on the replies to op. In such rounds, a
// server with two addresses votes only once, and a master in its rejoin delay does not vote at all.
// Otherwise two quorums might not overlap in a master that has retained its vote (exclusion.md).
func BacksLease(op transport.Op) bool {
	return op == transport.OpAcquire || op == transport.OpConfirm || op == transport.OpExtend || op == transport.OpSkip
}

// WithoutGrant reports whether the master replied but did not grant the request, because it holds
// another client's key or lacks this client's key or token.
func (v Vote) WithoutGrant() bool { return v.Refused() || v.Lacks() }
