// Package clock provides a clock for measuring leases, and fake clocks for tests.
//
// A lock holder must stop working when its lease expires, so its clock must never underestimate
// elapsed time. This package provides a clock that errs on the safe side, along with test clocks
// that can be made to misbehave.
//
// # Two readings
//
// On Linux, Go's monotonic clock stops while the machine is suspended (golang/go #24595), so a
// laptop that slept for an hour would wake up and write under an expired lease. The wall clock
// counts that hour, but it can be set. A [Reading] therefore combines the wall clock with
// CLOCK_BOOTTIME, which counts time spent suspended and cannot be set. [Reading.Since] returns the
// larger of the two differences.
//
// # What is guaranteed
//
//   - Stepping the wall clock forward can only shorten a wait or a lease. Stepping it backward has
//     no effect.
//   - On Linux, elapsed time includes time spent suspended. A wait that falls due during a suspend,
//     or because of a wall clock step, returns within 100 ms once the machine is running.
//   - A wait never completes before its duration has elapsed on one of the two clocks.
//   - A pending wait needs no goroutine other than the one calling Sleep. A clock with no pending
//     waits is idle.
//
// # What is not guaranteed
//
//   - A clock may run slow. If both clocks run at 90% of the true rate, a lease appears to last 11%
//     longer. The lock subtracts a drift allowance from its lease; see Terms.Validity in
//     redlock/internal/lease/lease.go.
//   - A process may be paused, by the garbage collector or by SIGSTOP, between checking the clock
//     and its next write. No clock can protect against this, but fencing tokens can (Kleppmann,
//     "How to do distributed locking").
//   - On the machine's clock, the timeout of [Signal.Wait] ignores suspends and wall clock steps.
//     Do not use it to measure a lease.
//   - Only Linux has CLOCK_BOOTTIME. On other systems the second reading is Go's monotonic clock,
//     and only the wall clock counts time spent suspended.
//
// # Clocks for tests
//
// [Virtual] stands still until the test advances it. [Skewed] distorts another clock by stepping,
// slowing, speeding up or freezing it. [Runtime] relies only on package time, which
// testing/synctest can fake.
package clock
