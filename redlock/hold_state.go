package redlock

import (
	"sync/atomic"
	"time"
)

// A holdState tracks the progress of a [claim] in placing its minimum hold (see [WithMinHold]),
// that is, in giving its keys a TTL that covers the hold.
//
// An attempt requests only a lease, because its client may give up or crash before learning the
// outcome. If the hold is longer than that lease, it is placed by an extension just before the lock
// is returned to the caller. This way, a job that never started does not block the next run for a
// full hold.
//
//	from          to          when
//	holdWithheld  holdAsked   the masters have granted all of the call's locks
//	holdAsked     holdPlaced  a quorum has confirmed an extension that covers the hold
//	any           holdIsTTL   the holder waits longer than its TTL before calling Extend
//
// A claim whose first lease covers the hold needs no such extension and stays in holdWithheld. A
// claim moves to holdIsTTL only without [WithAutoExtend], and only if its hold exceeds its TTL.
type holdState int32

const (
	holdWithheld holdState = iota // no request asks for more than the first lease
	holdAsked                     // each request asks for at least the rest of the hold
	holdPlaced                    // like holdAsked, and a quorum has confirmed one request
	holdIsTTL                     // each extension asks for a lease as long as the whole hold
)

// An atomicHoldState is a holdState that background repairs and extensions can access concurrently.
type atomicHoldState struct{ value atomic.Int32 }

func (s *atomicHoldState) Load() holdState { return holdState(s.value.Load()) }

func (s *atomicHoldState) Store(state holdState) { s.value.Store(int32(state)) }

// placesHold reports whether the minimum hold is longer than the first lease. If so, the client
// must place the hold by extending the keys to cover it before returning the lock.
func (s *settings) placesHold() bool { return s.keyLife > s.firstLease }

// nextTTL returns the lease duration that the next extension requests.
func (s *settings) nextTTL(hold holdState) time.Duration {
	switch {
	case hold == holdIsTTL:
		return s.keyLife
	case hold == holdWithheld && s.placesHold():
		return s.firstLease
	}
	return s.ttl
}
