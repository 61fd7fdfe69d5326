// Package simtest tests the whole client in virtual time. It has no code for programs to import.
// Each run exercises the client's public API, real go-redis clients, and in-memory masters that
// execute the production script (see package internal/testing/simredis).
//
// The search generates random plans made up of clients, calls, options and faults. Every guarantee
// in redlock/doc.go and docs/design/guarantees.md has a checker that is applied to every plan.
// Safety checkers allow no exceptions. Other checkers may exempt a corner case that no user would
// notice, provided that a comment explains why. The remaining tests each run one fixed scenario,
// with tighter bounds than the guarantees.
//
//	# Run the plans for the first seeds, and the scenario tests.
//	go test ./redlock/internal/simtest
//	# Search more seeds; -from sets the starting seed.
//	go test ./redlock/internal/simtest -run TestSearch -seeds 3000
//	# Run a single plan; -wire adds the Redis commands to its trace.
//	go test ./redlock/internal/simtest -run TestSearch -plan FILE
//	# Run scenarios with more seeds; -from and -wire work here too.
//	go test -tags long ./redlock/internal/simtest -run TestRace -times 100
//
// A fault either starts at a fixed time or is triggered by a particular step of a call, such as the
// extension that sets a minimum hold. Some plans repeat the same outage three times, because a
// client might handle only the first one correctly.
//
// On failure, the search shrinks the plan to what is needed to reproduce the problem, prints the
// trace, and writes the plan to a file. Move that file to testdata to make it a regression test.
//
// The seed determines the plan and the packet timing but not goroutine scheduling, so a rare
// failure may take several runs to reproduce.
//
// To see which client code the search does not reach, run:
//
//	go test ./redlock/internal/simtest -run TestSearch -seeds 250 -coverprofile /tmp/search.cover \
//		-coverpkg ./redlock,./internal/transport,./redlock/internal/...
//	go tool cover -html /tmp/search.cover
//
// # Packages
//
//	internal/plan     plans and their generator
//	internal/world    simulated masters, real clients and the event log
//	internal/verify   executes a plan in a world, under all checkers
//	internal/random   seeded random numbers
//
// In this folder, search_test.go has the search, shrink_test.go shrinks a failing plan, and
// coverage_test.go checks that the plans reach everything. A test of package verify matches the checkers with
// the documented guarantees. The other files are scenario tests, whose helpers are in
// situation_test.go.
package simtest
