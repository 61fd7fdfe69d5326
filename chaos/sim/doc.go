// Package sim is plumbing of the chaos harness: it runs a deterministic simulation in virtual time.
// It runs the real clients, package redlock and the other schemes, on simulated masters, networks
// and clocks.
//
// One event loop runs everything. A process of a client is a coroutine that returns to the loop whenever it waits, and a client waits only by
// clock.Clock and in chaos.RawRedis. So nothing is concurrent, and no real time passes. A [Plan], which fits on one line, determines the
// whole run on any machine. The run lasts until nothing is in flight, or it is inconclusive.
//
// [SearchAll] plays random plans for a scheme, a fault and a guard until one breaks. Then it removes from the plan whatever the break does
// not need. [Expected] has the expected result of each search.
//
// [Play] plays a scenario, the same script that runs on real masters.
//
// # What a search shows
//
// A break is a proof, because its plan can be played again. A search without a break is not a proof: it shows only that so many random
// plans did not break. The simulation is a model. A test compares its masters with real ones. Its network keeps the order of each
// connection, but a packet that a fault delays may arrive late on an abandoned connection. Its clients need no time, except where they wait
// or are paused.
//
// # Adding a fault
//
// docs/harness/extending.md has an example. Choose other names than it does, because a test already declares them.
//
//  1. Define a [Fault] and its injections in a new file, and add the fault to [Faults].
//  2. Run make search FAULT=NAME.
//  3. Add a row with the results to expected.go, and run go test ./chaos/sim.
//
// An injection changes the simulation before one step of a client. The search calls the fault's Draw to add injections to a run's plan.
// In the example's injection, true means that the injection affects a master, and noAmount means that it has no duration. OfMaster makes
// the harness count how often a single such fault breaks each lock.
package sim
