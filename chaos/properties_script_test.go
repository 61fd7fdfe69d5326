//go:build unix && !race

package chaos_test

import "slices"

// A script is a test case: a sequence of steps and faults for two clients that share a lock.
type script struct {
	cuts   [2][]string // the masters that each client cannot reach
	faulty string      // the only master that crashes or whose clock jumps ahead
	steps  []step
}

// A step is one action of a client, or one fault.
type step struct {
	action action
	client int // 0 or 1; ignored for master faults
}

type action int

const (
	work       action = iota // lock, read and check the lease; a holder writes and unlocks instead
	pause                    // pause a holder until its lease expires
	kill                     // kill the faulty master and restart it empty
	jump                     // move the faulty master's clock two leases ahead
	jumpBack                 // move all masters' clocks two leases back, if the lock is free
	delayWrite               // delay a holder's write until its lease expires

	// The remaining actions are used only by leaseScripts.
	longWork            // hold the lock until just before expiry by the client's clock
	slowClock           // slow down the client's clock, unless it holds the lock
	shortPauseInAcquire // request a free lock, and pause half a lease before the replies
	longPauseInAcquire  // the same, but pause for more than a lease
)

// renumbered swaps the clients if necessary, so that client 1 (index 0) is always the first to act.
func (s script) renumbered() script {
	isClientStep := func(st step) bool { return st.action != kill && st.action != jump && st.action != jumpBack }
	first := slices.IndexFunc(s.steps, isClientStep)
	if first >= 0 && s.steps[first].client == 1 {
		s.cuts[0], s.cuts[1] = s.cuts[1], s.cuts[0]
		for i := range s.steps {
			s.steps[i].client = 1 - s.steps[i].client
		}
	}
	return s
}

func (s script) movesClocks() bool {
	return slices.ContainsFunc(s.steps, func(st step) bool { return st.action == jump || st.action == jumpBack })
}
