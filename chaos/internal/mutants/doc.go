// Package mutants uses mutation testing to verify that the simulator finds bugs. It is an
// implementation detail of the chaos harness.
//
// A search that finds nothing is meaningful only if it would have found a bug. This package
// therefore defines a set of bugs, each a small change to one function, and requires every one to
// be caught.
//
// Production code contains no switches for the mutants. Instead, go build -overlay compiles mutated
// sources in place of the real files, leaving the tree untouched. A single build of the hunt
// command contains all mutants, each behind a run-time switch, and runs schedules until a property
// is violated. The test prints a table showing which property caught each mutant, after how many
// schedules, and in which search.
//
//	go test -v -tags long ./chaos/internal/mutants
//	go test -v -tags long ./chaos/internal/mutants -run Hunt/^no-undo$   # only one mutant of all.txt
//
// A passing test shows that hunt's properties and schedules are strong enough to catch these bugs,
// and that they find nothing in the unmodified client. The searches named tickets-*, slots-* and
// readers-* call Acquire with subscriptions.
//
// It does not show that other bugs would be caught. A bug that merely costs a few round trips goes
// unnoticed, and the order of waiters is checked only in the absence of faults. The simulator
// runs no Lua, so all.txt seeds a script's bugs into internal/transport/memory, its model of a master.
// Finally, where two checks protect against the same thing, removing one of them is not detected.
//
// # Mutants of the Lua scripts
//
// Real masters run the Lua scripts, and so does the guard for a value in Redis. lua.txt lists a
// mutant for each check in them on which mutual exclusion or a token rests, with the test that
// catches it. That test belongs to the script's package, and make test runs it.
//
//	go test -tags long -run EveryLuaMutant ./chaos/internal/mutants
//
// This command builds each package's tests once, with an overlay that takes the mutated script from
// the environment. Each named test must pass without the mutant, and fail by an assertion with it.
//
// # Mutants for the checkers in redlock/internal/simtest
//
// judges.txt lists a mutant for each checker, or judge, in redlock/internal/simtest. That package's random
// search must find each one, and the test prints the seed at which it did. A mutant that random
// plans seldom reach has a fixed plan instead, in redlock/internal/simtest/testdata. The test takes minutes:
//
//	go test -v -tags full -run EachJudge ./chaos/internal/mutants
//
// # Mutants of scheduled jobs, overload and relays
//
// jobs.txt lists wrong variants of Every and Cron. Each names the test of package redlock that catches it,
// which is usually a case of the property in job_property_test.go. overload.txt does the same for the
// gate, and relays.txt for relays, with the tests of redlock/internal/simtest:
//
//	go test -tags long -run 'Every(Job|Overload|Relay)Mutant' ./chaos/internal/mutants
//
// # Writing a mutant
//
// Each paragraph of all.txt gives a mutant's name, its package, the property that catches it, an
// optional search, and a patch:
//
//	no-follow-up: a release that a master did not confirm is not repeated
//	redlock, caught by tidiness in lost
//	  case transport.OpRelease:
//	- c.repeatRelease(missed, false)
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
// A paragraph of lua.txt names a Lua file and a test instead of a package and a property:
//
//	no-increment: a grant does not advance a counter that is ahead of the proposal
//	grant.lua, caught by TestScriptAdvancesTheCounterForEachGrant
//	- return counted + 1
//	+ return counted
//
// Its patch must match exactly one place in that file. It matches literally, apart from the amount
// of white space, so it has no wildcards and no "..." or "&" lines.
package mutants
