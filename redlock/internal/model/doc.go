// Package model verifies the lock's two guarantees in every reachable state of a set of small
// models. It contains only tests, which make test-all runs.
//
// Most models have three masters, two or three clients, and a network that can delay, duplicate,
// reorder or drop any request. Each test searches all states, breadth first, for a violation of its
// property:
//
//   - lease_test.go: at most one client considers the lock valid;
//   - rejoin_test.go: the same, when masters lose their data and then have no vote for a while, by
//     default or with a rejoin delay;
//   - token_test.go: any two grants have different tokens, and a later grant has the larger one, also
//     in relays;
//   - expiry_test.go: the same on the single master that two quorums share, when counters expire;
//   - faulty_test.go, faulty_token_test.go: both guarantees on up to seven masters, some of which
//     reply arbitrarily;
//   - slots_test.go: each slot has at most one holder;
//   - shared_test.go: a writer never overlaps with a reader, and readers' tokens are ordered;
//   - skip_test.go: the same, when a reader opens masters whose counters are past its token;
//   - revoke_test.go: a revocation neither admits a second client nor affects another holder;
//   - aging_test.go: readers' tokens on a single master whose counter expires or is lost;
//   - change_test.go: both guarantees while an operator follows the procedure for changing masters.
//
// Each model also includes incorrect variants of the protocol, which the search must refute. To see
// the shortest counterexamples, run:
//
//	go test -v -tags long ./redlock/internal/model
//
// The faulty-master models find two holders and duplicate tokens as soon as one master too many is
// faulty. They omit time, slots and readers, which the simulation covers on six masters. The
// master-change model finds a violation if the operator skips a step, lowers the quorum, leaves an
// old holder running, or shortens the wait.
//
// The TestFull tests, enabled by the build tag full, use larger bounds and take several minutes.
//
// Each model restates the scripts in internal/transport/scripts in a few lines. Its clients make
// their decisions with redlock/internal/vote, just as the real client does (see client_test.go).
// TestFullModelsFindBugsInVote injects bugs into that package and requires the models to fail.
// Package chaos/internal/sim runs the real client against a hostile network, and the proofs are in
// https://github.com/quorumlock/quorumlock/blob/main/docs/design/proofs/tokens.md.
//
// The following tests check the same proofs against the real code:
//
//	# The incorrect variants, injected as bugs of the client and its script.
//	go test -tags long ./chaos/internal/mutants
//	# The Lua script with incorrect clocks, stale requests, and expired or lost counters.
//	go test -run Script ./internal/transport
//	# Every quorum at every step of a change, for each pair of lists of 1 to 7 masters.
//	go test -run EachPair ./internal/change
//	# Every kind of lock, from one master to five, to six, with one replaced, and back to one.
//	go test -tags long -run UnderLoad ./internal/change
//	# The same changes on real servers, following the instructions that doctor prints.
//	go test -tags long,full -run RealServers ./internal/change
//
// To add a model, define its state as a pointer-free struct and its steps as functions that modify
// that state. The search is implemented in search_test.go.
package model
