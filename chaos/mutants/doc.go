// Package mutants is plumbing of the chaos harness: it checks that the simulator finds bugs. A
// search that finds nothing shows something only if it would have found a bug. So here are bugs,
// each a small change to one function, and each must be caught.
//
// The project's own code has no switches for them. The -overlay flag of go build compiles changed texts in place of the
// files, while nothing in the tree changes. One build has all mutants, each behind a switch. It is the program hunt, which
// plays schedules until a property is violated. The test prints a table: which property caught each mutant, after how many
// schedules, in which search.
//
//	go test -v -tags long ./chaos/mutants
//	go test -v -tags long ./chaos/mutants -run Hunt/^no-undo$   # only one mutant of all.txt
//
// What it shows: the properties in hunt, and the schedules that it draws, are strong enough for these bugs; and they find
// nothing in the client as it is. The searches named tickets-*, slots-* and readers-* call Acquire with subscriptions.
//
// What it does not show: that other bugs are caught. A bug that only costs a few round trips is not. The order of waiters
// is required only without faults. A bug in a Lua script is seeded into redlock/transport/memory, the simulator's model of
// a master, whose test compares it with the script on a real server. And where two checks guard the same thing, the loss
// of one is not seen.
//
// # The judges of the search through the whole client
//
// judges.txt has a mutant for each judge of redlock/simtest. The search must find each by itself, and the test prints at which seed.
// It takes minutes:
//
//	go test -v -tags full -run EachJudge ./chaos/mutants
//
// # Writing a mutant
//
// A paragraph of all.txt has the name, the package, the property that catches the mutant, optionally a search, and a patch:
//
//	no-follow-up: a release that a master did not confirm is not repeated
//	redlock, caught by tidiness in lost
//	  case transport.OpRelease:
//	- c.repeatRelease(missed, false)
//
// The lines with + replace the adjacent lines with -. Lines with a space are the code around them, and a line "..." skips code of the
// same function. A part of a line is enough. The patch must fit exactly one place in the package.
//
// Files, layout and comments do not count. An unexported name stands for any unexported name, the same throughout the patch. So a + line
// can use only those that another line has. Lines with & supply more of them, from one other function. A variable that the mutant
// declares begins with a capital letter. Exported names stand for themselves.
package mutants
