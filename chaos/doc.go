// Package chaos shows where distributed locks break, and that fencing tokens protect the data where
// the lock does not. It kills servers, pauses clients and shifts clocks, both in a deterministic
// simulation and on real Redis servers. To see the results, run make chaos in a checkout.
//
// A run has three parts:
//
//   - A [Scheme] is a lock, such as package redlock on five masters. Package schemes defines them.
//   - A [Guard] is the check made by the protected resource. [NoGuard] accepts every write, and
//     [GuardReadsWrites] refuses a stale fencing token.
//   - A [Scenario] is a script of client steps and faults. Package scenarios provides Kleppmann's
//     and many others, and the example below defines its own. Scenarios are written in a checkout.
//
// sim.Play runs a scenario in virtual time, with the same result on any machine. live.Play runs the
// same script on real servers, with one process per client. Both use the unmodified client.
//
// # How a fault is caused
//
// Each kind of fault has a file: kill.go, pause.go, clock.go, network.go and storage.go.
//
// [Script.Kill] kills a master with SIGKILL, and [Script.Start] restarts it. The master comes
// back empty, unless the scenario enables persistence.
//
// [Client.Stop] pauses a client with SIGSTOP. As in a long GC pause, all its goroutines
// stop, its connections stay open, and the masters' replies queue up.
//
// [Script.StepClock] steps one master's wall clock, which Redis uses to expire keys. To allow this,
// the server runs with a small library that adds an offset to every clock read. This works only on
// Linux.
//
// [Client.Partition] creates a network partition between a client and some masters, using the proxy
// between each client and each master.
//
// The simulation injects the same faults in its event loop. Each fault must prove that it took
// effect, for example by comparing the master's TIME before and after a clock jump, and
// [Client.RequireLease] checks that it came in time. Otherwise the run is repeated, and in the end
// [Inconclusive].
//
// # How a run is checked
//
// A run records a [History] of what an observer and the resource saw. The checker, check.Judge,
// reads only that history, and never trusts a client's own claims. It counts an overlap if two
// clients were in the critical section at once, and a lost update if the resource accepted a write
// over a value the writer had not read. A lost update always [Breaks] the run. An overlap does so
// only without a guard, because a guard exists to make two holders harmless.
//
// A script tests one timing, so a run that [Holds] is not a proof. Package sim also searches random
// timings of each fault, and prints each failure as a one-line plan, which make replay reproduces.
// In properties_test.go (make properties), rapid generates whole scripts, which then run both in
// the simulation and on real servers. Their generators and rules are in internal/property.
//
// # The folders
//
//	cli        the chaos command
//	examples   a lock in another language, for make chaos LOCK=...
//	peers      a module with etcd, ZooKeeper, PostgreSQL and other Redis locks, for PEERS=all
//
// The rest is in internal:
//
//	scenarios, schemes, workload   what runs, and with which lock
//	sim, live, soak                where it runs
//	check, property, mutants       what checks it
//	suite, report, odds, play      what a person gets
//
// The servers are started and broken by internal/servers/masters, at the root of the module, because the
// client's tests need them too.
package chaos
