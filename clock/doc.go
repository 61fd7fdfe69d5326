// Package clock measures leases, and fakes clocks for tests.
//
// The holder of a lock must stop when its lease ends. So its clock must never show less time than
// has passed. This package provides a clock that errs on the safe side, and test clocks that can be
// wrong.
//
// # Two readings
//
// On Linux, the monotonic clock of Go stops while the machine is suspended (golang/go #24595). A
// laptop that slept for an hour would wake up and write under a lease that has ended. The wall
// clock includes that hour, but it can be set. So a [Reading] has both: the wall clock, and
// CLOCK_BOOTTIME, which includes suspend and cannot be set. [Reading.Since] returns the larger
// difference.
//
// # What is guaranteed
//
//   - A forward step of the wall clock can only end a wait or a lease early. A backward step
//     changes nothing.
//   - On Linux, time includes suspend. A wait that ended during suspend, or by a step of the wall
//     clock, returns within 100 ms after the machine runs again.
//   - A wait never ends before its time has passed on one of the two clocks.
//   - A pending wait needs no goroutine, except the one that calls Sleep. A clock without pending
//     waits does nothing.
//
// # What is not guaranteed
//
//   - A clock may run slow. If both clocks run at 90 % of the true rate, a lease seems to last 11 %
//     longer. The lock subtracts some time from its lease for this drift, see Terms.Validity in
//     redlock/internal/lease/lease.go.
//   - A process may be paused between its look at the clock and its next write, by the garbage
//     collector or by SIGSTOP. No clock can prevent this, but fencing tokens can (Kleppmann, "How
//     to do distributed locking").
//   - On the clock of this machine, the limit of [Signal.Wait] ignores suspend and steps of the
//     wall clock. Do not measure a lease with it.
//   - Only Linux has CLOCK_BOOTTIME. On other systems, the second reading is the monotonic clock of
//     Go, and only the wall clock shows suspend.
//
// # Clocks for tests
//
// [Virtual] stands still until the test moves it. [Skewed] makes another clock wrong: stepped,
// slow, fast or frozen. [Runtime] uses only package time, which testing/synctest can fake.
package clock
