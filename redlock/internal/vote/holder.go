package vote

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// Holder returns the value of the other client that has the key on the most masters, and the number
// of those masters. A reservation for a waiter is not a holder.
func (b *Ballot) Holder() (value string, masters int) {
	for _, v := range b.Votes {
		same := 0
		for _, other := range b.Votes {
			if other.Answer == Held && other.Holder == v.Holder {
				same++
			}
		}
		if same > masters && !transport.IsReservation(v.Holder) {
			value, masters = v.Holder, same
		}
	}
	return value, masters
}

// Taken reports whether a quorum of the masters has the key of one other client. Masters that have
// reserved the lock for a waiter count toward that quorum.
func (b *Ballot) Taken() bool {
	if b.held < b.need {
		return false
	}
	_, masters := b.Holder()
	for _, v := range b.Votes {
		if transport.IsReservation(v.Holder) {
			masters++
		}
	}
	return masters >= b.need
}

// readers returns the number of masters on which readers have the lock's key.
func (b *Ballot) readers() (masters int) {
	for _, v := range b.Votes {
		if v.Answer == Held && v.Holder == transport.SharedHolder {
			masters++
		}
	}
	return masters
}

// QuietFor returns how long a waiter may sleep before it polls the lock again, but at most limit.
// During that time, the lock becomes free only through a release that wakes the waiter. QuietFor
// returns 0 if the holder may release the lock without waking waiters, as another library does.
func (b *Ballot) QuietFor(limit time.Duration) time.Duration {
	holder, masters := b.Holder()
	if masters > 0 && !wakesWaiters(holder) {
		return 0
	}
	for _, v := range b.Votes {
		takesLock := v.Holder == holder || transport.IsReservation(v.Holder)
		if v.Answer == Held && takesLock {
			limit = min(limit, v.Quiet)
		}
	}
	return limit
}

// wakesWaiters reports whether the holder with this value wakes the next waiter when it releases
// the lock. A client of another library does not.
func wakesWaiters(value string) bool {
	return keyspace.OwnerOf(value) != "" || value == transport.SharedHolder
}

// competes reports whether a key with this value may belong to an attempt that follows [NextMove],
// and so may delete the key in favor of a rival. That never happens to the key of another library,
// of a minimum hold, or of a revoked lock.
func competes(value string) bool {
	return keyspace.OwnerOf(value) != "" && transport.Unsuffixed(value) == value
}

// Revoked reports whether a master has answered that an operator has revoked the lock of the request.
func (b *Ballot) Revoked() bool {
	return slices.ContainsFunc(b.Votes, func(v Vote) bool {
		return v.Answer == Held && v.Holder == b.request.Value+transport.RevokedSuffix
	})
}
