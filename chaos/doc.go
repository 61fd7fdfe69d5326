// Package chaos shows where distributed locks break, and that fencing tokens protect the data where
// the lock does not. It kills servers, pauses clients and moves clocks, in a deterministic simulation
// and on real Redis servers. To see the results, run make chaos in a checkout.
//
// A run has three parts:
//
//   - A [Scheme] is a lock, such as package redlock on five masters. Package schemes has them.
//   - A [Guard] is what the protected resource checks. [NoGuard] accepts every write, and
//     [GuardReadsWrites] refuses an old fencing token.
//   - A [Scenario] is a script of client steps and faults. Package scenarios has Kleppmann's and many
//     others, and the example below writes its own.
//
// sim.Play plays a run in virtual time, where it is the same on every machine. live.Play plays the
// same script on real servers, with a process for each client. Both run the unchanged client.
//
// # How a fault is caused
//
// [Script.Kill] kills a master with SIGKILL, and [Script.Start] starts it again. The master comes
// back empty, unless the scenario has turned on its persistence.
//
// [Client.Stop] pauses a client with SIGSTOP. As in a long garbage collection, all its goroutines
// stop, its connections stay open, and the replies of the masters wait for it.
//
// [Script.StepClock] moves the wall clock of one master, by which Redis expires its keys. For that, the
// server runs with a small library that adds an offset to each reading of the clock. That works only
// on Linux.
//
// [Client.Partition] cuts a client off from some masters, through the proxy that each client has for
// each master.
//
// The simulation causes the same faults in its event loop. Each fault must prove that it took effect,
// for example by the master's TIME before and after a step of its clock. Otherwise the run is
// [Inconclusive].
//
// # How a property is judged
//
// A run records a [History] of what an observer and the resource saw. check.Judge reads only that
// history, and never trusts what a client says of itself. It counts an overlap if two clients were in
// the critical section at once, and a lost update if the resource accepted a write over a value that
// the writer had not read. A lost update always [Breaks] the run. An overlap does so only without a
// guard, because a guard exists to make two holders harmless.
//
// A script plays one timing, so a run that [Holds] is not a proof. Package sim also searches random
// timings of each fault, and prints each break as a plan of one line, which make replay plays again.
// In properties_test.go (make properties), rapid draws whole scripts, which both worlds then play.
package chaos
