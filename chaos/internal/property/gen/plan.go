package gen

// This file explains how to read a plan, and has what all generators of plans share.
//
// A plan describes one simulated run. Clients are numbered from 1, masters are named A to E, and
// a lease lasts sim.TTL (400 ms) by default. A fault is injected at a fixed time (At), before one
// of a client's steps, such as a request or a reply (Step), or before its first write
// (BeforeWrite). Amount is the fault's duration, or the size of a clock jump. The less obvious
// fault names are:
//
//	absent  the client does not request the lock for a while
//	clock   a master's clock jumps
//	cut     a permanent partition between a client and a master
//	drop    a temporary partition between a client and a master
//	forget  a master fails over to a replica that lags by Amount
//	reboot  a master is down for a while
//	slow    the client's clocks run slow
//	stall   all of the client's connections are delayed

import (
	"time"

	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

const (
	// beforeFirstRequest is the time of a fault that is in effect from the start.
	beforeFirstRequest = time.Nanosecond

	// workTime is the time between a client's read and its write.
	workTime = sim.TTL / 2
)

// oneInThree draws one of three values, and reports whether it is the last. It shrinks to false.
func oneInThree(t *rapid.T, label string) bool {
	return rapid.IntRange(1, 3).Draw(t, label+" if 3") == 3
}

// between generates a duration in the given range, in whole milliseconds.
func between(least, most time.Duration) *rapid.Generator[time.Duration] {
	milliseconds := rapid.Int64Range(least.Milliseconds(), most.Milliseconds())
	return rapid.Map(milliseconds, func(n int64) time.Duration { return time.Duration(n) * time.Millisecond })
}
