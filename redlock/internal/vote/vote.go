package vote

import (
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A Reply is the reply of one master.
type Reply struct {
	transport.Reply
	Master    int
	RejoinsIn time.Duration // see [RejoinsIn]
}

// An Answer is what a reply means for a ballot.
type Answer uint8

const (
	Pending   Answer = iota // the master has not replied yet
	Failed                  // there is no valid reply
	Granted                 // the master carried out the request
	Held                    // another client has the key
	Gone                    // there is no key
	Ahead                   // the key is ours, but the counter is above the token
	Elsewhere               // no other client has the key, but the master has not granted what the [Choice] has picked
)

// A Vote is the part of a reply that a ballot keeps.
type Vote struct {
	Answer        Answer
	Stray         bool   // the master has our value under another slot or token than that of the ballot
	RejoinSeconds int32  // until the votes of this master count
	Holder        string // the other client's value
	Quiet         time.Duration
	Err           error
	server        transport.Server
}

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

// counts reports whether a vote that has arrived is valid. A master that has lost its data cannot know whether the lock is free.
func (v Vote) counts() bool { return v.Answer != Failed && v.RejoinSeconds == 0 }

// Refused reports whether the master has answered that another client has the key.
func (v Vote) Refused() bool { return v.Answer == Held }

// Lacks reports whether the master lacks our key or our token, although no other client has the key.
func (v Vote) Lacks() bool { return v.Answer == Gone || v.Answer == Ahead || v.Answer == Elsewhere }

// HasKey reports whether an acquire has set a key on the master.
func (v Vote) HasKey() bool { return v.Answer == Granted || v.Stray }

// MayHaveKey reports whether an acquire may have set a key on the master, or may still do so.
func (v Vote) MayHaveKey() bool { return v.Answer != Held || v.Stray }

// BacksLease reports whether a lease or its token rests on the replies to an operation. Then each server has one vote, and a rejoining
// master has none.
func BacksLease(op transport.Op) bool {
	return op == transport.OpAcquire || op == transport.OpConfirm || op == transport.OpExtend || op == transport.OpSkip
}

// RejoinsIn returns the time until the vote of a master with this uptime counts after a restart. The uptime is in whole seconds,
// and up to one second too long.
func RejoinsIn(delay, uptime time.Duration) time.Duration {
	needed := (delay + time.Second - 1).Truncate(time.Second) + time.Second
	return max(needed-uptime, 0)
}
