package vote

import (
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A Reply is what one master has answered to a request, or the error that took the answer's place.
type Reply struct {
	transport.Reply

	// Master is the master's index in the client's list.
	Master int

	// RejoinsIn is the time until the votes of this master count again after a restart. It is 0 if
	// they count now.
	RejoinsIn time.Duration
}

// An Answer is what a reply means for a ballot.
type Answer uint8

const (
	Pending   Answer = iota // the master has not replied yet
	Failed                  // the master gave an error, or no usable reply
	Granted                 // the master carried out the request
	Held                    // another client has the key
	Gone                    // the master has no key for the lock
	Ahead                   // the key has this client's value, but the counter is above the token
	Elsewhere               // no other client has the key, but the picked slot or token was not granted
)

// A Vote is the part of a reply that a ballot keeps.
type Vote struct {
	// Answer is the master's answer, as it bears on the slot or token that the [Choice] has picked.
	Answer Answer

	// Stray is set if the master has granted the request, but with another slot or token than the
	// picked one. The vote is not a yes, but the master has a key that the client must release.
	Stray bool

	// RejoinSeconds is the time until the votes of a restarted master count. This vote counts only
	// if it is 0.
	RejoinSeconds int32

	// Holder is the value of the other client's key, if the answer is Held.
	Holder string

	// Quiet is how long a waiter may sleep: the other client's key stays for this long, unless its
	// release wakes the waiter. Quiet is 0 if that time is not known.
	Quiet time.Duration

	// Err is the reason for the answer Failed.
	Err error

	// server identifies the server that answered, so that a server with two addresses votes once.
	server transport.Server
}

// vote returns the vote that the reply stands for, before a [Choice] has revised it.
func (r *Reply) vote() Vote {
	v := Vote{RejoinSeconds: int32(r.RejoinsIn / time.Second), Holder: r.Holder, Quiet: r.Quiet, Err: r.Err, server: r.Server}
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

// counts reports whether a vote that has arrived is valid. The vote of a master in its rejoin delay
// is not, because that master may have lost the key of a current holder (exclusion.md, "With a
// rejoin delay").
func (v Vote) counts() bool { return v.Answer != Failed && v.RejoinSeconds == 0 }

// Refused reports whether the master has answered that another client has the key.
func (v Vote) Refused() bool { return v.Answer == Held }

// Lacks reports whether the master lacks this client's key or token, although no other client has
// the key there.
func (v Vote) Lacks() bool { return v.Answer == Gone || v.Answer == Ahead || v.Answer == Elsewhere }

// HasKey reports whether an acquire has set a key on the master.
func (v Vote) HasKey() bool { return v.Answer == Granted || v.Stray }

// MayHaveKey reports whether an acquire may have set a key on the master, or may still do so.
func (v Vote) MayHaveKey() bool { return v.Answer != Held || v.Stray }

// BacksLease reports whether a lease or a token rests on the replies to this operation. In such a
// round, a server with two addresses votes only once, and a master in its rejoin delay has no vote.
// Otherwise two quorums might share no master that remembers its vote (exclusion.md).
func BacksLease(op transport.Op) bool {
	return op == transport.OpAcquire || op == transport.OpConfirm || op == transport.OpExtend || op == transport.OpSkip
}

// RejoinsIn returns the time until the votes of a master with this uptime count, or 0 if they count
// now. Redis reports its uptime in whole seconds, and up to one second too long. So RejoinsIn
// rounds the rejoin delay up and adds a second: with a delay of 10 s, a master votes from an uptime
// of 11 s on (exclusion.md, "With a rejoin delay").
func RejoinsIn(delay, uptime time.Duration) time.Duration {
	needed := (delay + time.Second - 1).Truncate(time.Second) + time.Second
	return max(needed-uptime, 0)
}
