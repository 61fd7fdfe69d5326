// Package mutants verifies that the tests find bugs. It is an implementation detail of the chaos harness.
//
// A test that passes is meaningful only if it would have failed for a bug. This package therefore defines
// bugs, each a small change to one function, under one rule: every mutant names what catches it, either a
// test of make test or a checker of redlock/internal/simtest.
//
// Production code contains no switches for the mutants. Instead, go test -overlay compiles mutated
// sources in place of the real files. One build of a package's tests contains all mutants, and the
// environment enables one. The named test must then fail by an assertion:
//
//	go test -tags long ./chaos/internal/mutants
//	go test -tags long ./chaos/internal/mutants -run EveryGoMutant/^no-undo$
//
// That does not show that other bugs would be caught. A bug that merely costs a few round trips may go
// unnoticed, and so may the removal of one of two checks that protect against the same thing.
//
// # The lists
//
//   - client.txt has bugs in the lock, jobs.txt in Every and Cron, overload.txt in the gate, and
//     relays.txt in relays.
//   - lua.txt has bugs in the Lua scripts, which real masters and the guard for a value in Redis run. It
//     covers each check on which mutual exclusion, a token or the order of waiters rests.
//   - judges.txt has a mutant for each checker, or judge, in redlock/internal/simtest. That package's
//     random search must find each one. A mutant that random plans seldom reach has a fixed plan instead,
//     in redlock/internal/simtest/testdata.
//
// The test of the judges takes minutes, and prints the seed at which each mutant was found:
//
//	go test -v -tags long,full -run EachJudge ./chaos/internal/mutants
//
// # Writing a mutant
//
// Each paragraph of a list gives a mutant's name, its package, the test that catches it, and a patch. The
// test is in that package, or in redlock, its simtest, internal/transport or chaos:
//
//	no-loss-timer: the lock's context is not canceled when its lease expires
//	redlock/internal/lease, caught by TestTimerExpiresTheLeaseExactlyOnTime
//	  if !watched {
//	- s.expire()
//
// Lines starting with "+" replace the adjacent lines starting with "-". Lines starting with a space
// are context, and a "..." line skips code within the same function. Partial lines are allowed. The
// patch must match exactly one place in the package.
//
// Matching ignores file names, formatting and comments. An unexported name is a wildcard that
// matches any unexported name, consistently throughout the patch, so a "+" line can use only names
// that appear on another line. Lines starting with "&" bind additional names from one other
// function. Variables declared by the mutant must begin with a capital letter. Exported and
// predeclared names match literally.
//
// A paragraph of lua.txt names a Lua file instead of a package:
//
//	no-increment: a grant does not advance a counter that is ahead of the proposal
//	grant.lua, caught by TestScriptAdvancesTheCounterForEachGrant
//	- return counted + 1
//	+ return counted
//
// Its patch must match exactly one place in that file. It matches literally, apart from the amount
// of white space, so it has no wildcards and no "..." or "&" lines.
package mutants
