// Package sim runs the real lock clients, package redlock and the other schemes, in a
// deterministic, virtual-time simulation of masters, networks and clocks. It is an implementation
// detail of the chaos harness.
//
// A single event loop drives the simulation. Each client process is a coroutine that yields to the
// loop whenever it blocks, and clients block only in clock.Clock and chaos.RawRedis, so nothing
// runs concurrently and waiting takes no real time. A [Plan], which fits on one line, determines
// the entire run on any machine. A run continues until the clients have finished and everything
// then in flight has arrived; one that is cut short is inconclusive.
//
// For each combination of scheme, fault and guard, [SearchAll] runs random plans, also called
// schedules, until one breaks the lock. It then shrinks that plan to what the break requires.
// [Expected] returns the expected result of each search.
//
// [Play] runs a scenario, using the same script that runs against real masters.
//
// # What a search shows
//
// A break is conclusive, because its plan can be replayed. The absence of a break is not: it shows
// only that a certain number of random plans did not break the lock. The simulation is also just a
// model. A test compares its masters with real ones. Its network preserves order within a
// connection, although a packet delayed by a fault may arrive late on an abandoned connection. Its
// clients take no time to execute, except when they wait or are paused.
//
// # Adding a fault
//
// See docs/harness/extending.md for an example. Do not reuse the example's names, because a test
// already declares them.
//
//  1. Define a [Fault] and its injections in a new file, and add the fault to [Faults].
//  2. Run make search FAULT=NAME.
//  3. Run go test ./chaos/internal/sim, and add the row that it prints to expected.go.
//
// An injection alters the simulation just before one of a client's steps. The search calls the
// fault's Draw function to add injections to a plan. In the example's injection, onMaster means
// that it targets a master, and noAmount means that it takes no duration.
package sim
