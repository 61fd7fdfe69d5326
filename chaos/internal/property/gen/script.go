package gen

// This file defines a script: what two clients do, in which order, and the faults in between.

import "slices"

// A Script is a test case: a sequence of steps and faults for two clients that share a lock.
type Script struct {
	Cuts   [2][]string // the masters that each client cannot reach
	Faulty string      // the only master that crashes or whose clock jumps ahead
	Steps  []Step
}

// A Step is one action of a client, or one fault.
type Step struct {
	Action Action
	Client int // 0 or 1; ignored for master faults
}

// An Action is what happens in a step.
type Action int

// An action that does not apply in the current state is skipped.
const (
	Work       Action = iota // lock, read and check the lease; a holder writes and unlocks instead
	Pause                    // pause a holder until its lease expires
	Kill                     // kill the faulty master and restore it from an old backup
	Jump                     // move the faulty master's clock two leases ahead
	JumpBack                 // move all masters' clocks two leases back, if the lock is free
	DelayWrite               // delay a holder's write until its lease expires

	// The remaining actions are used only by LeaseScripts.
	LongWork            // hold the lock until just before expiry by the client's clock
	SlowClock           // slow down the client's clock, unless it holds the lock
	ShortPauseInAcquire // request a free lock, and pause half a lease before the replies
	LongPauseInAcquire  // the same, but pause for more than a lease
)

// MovesClocks reports whether the script makes any master's clock jump.
func (s Script) MovesClocks() bool {
	return slices.ContainsFunc(s.Steps, func(st Step) bool { return st.Action == Jump || st.Action == JumpBack })
}

// renumbered swaps the clients if necessary, so that client 1 (index 0) is always the first to act.
func (s Script) renumbered() Script {
	isClientStep := func(st Step) bool { return st.Action != Kill && st.Action != Jump && st.Action != JumpBack }
	first := slices.IndexFunc(s.Steps, isClientStep)
	if first >= 0 && s.Steps[first].Client == 1 {
		s.Cuts[0], s.Cuts[1] = s.Cuts[1], s.Cuts[0]
		for i := range s.Steps {
			s.Steps[i].Client = 1 - s.Steps[i].Client
		}
	}
	return s
}
