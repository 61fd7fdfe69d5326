// Package model has only tests: they check the lock's two guarantees in every state that a small
// model can reach.
//
// Most models have three masters, two or three clients, and a network that delivers each request late, twice, in any order or
// never. The test searches all states, breadth first, for one that breaks the guarantee:
//
//   - lease_test.go: at most one client considers the lock valid;
//   - rejoin_test.go: the same, while masters restart without their data and sit out for the rejoin delay;
//   - token_test.go: two grants have different tokens, and a later grant has the larger one;
//   - expiry_test.go: the same on the one master that two quorums share, while counters expire;
//   - faulty_test.go, faulty_token_test.go: both guarantees on up to seven masters, of which some give any answer;
//   - slots_test.go: each slot has at most one holder;
//   - shared_test.go: no writer is beside a reader, and the tokens of readers are ordered;
//   - skip_test.go: the same, while a reader opens masters that have counted beyond its token;
//   - revoke_test.go: a revocation lets no second client in, and hits no other holder;
//   - aging_test.go: the tokens of readers on one master, while its counter expires or is lost;
//   - change_test.go: both guarantees while an operator follows the steps to other masters.
//
// Each model also has wrong variants of the protocol, which the search must refute. It prints the shortest counterexample:
//
//	go test -v ./redlock/model
//
// The models of faulty masters find two holders and equal tokens as soon as one master too many is faulty. They leave out time,
// slots and readers, which the simulation tests on six masters. The model of a change finds a violation if the operator skips a
// step, lowers the quorum, leaves an old holder running, or shortens the wait.
//
// The tests named TestFull, behind the build tag full, search larger bounds in some minutes.
//
// A model restates the scripts in redlock/transport/scripts in a few lines. Its clients decide with redlock/internal/vote, as the real
// client does (client_test.go). TestFullModelsFindBugsInVote plants bugs in that package, and the models must fail. Package
// chaos/sim runs the real client against a hostile network, and
// https://github.com/quorumlock/quorumlock/blob/main/docs/design/proofs/tokens.md has the proofs.
//
// These tests check the same proofs on the real code:
//
//	go test -tags long ./chaos/mutants                    the wrong variants as bugs in the client; readers-joint-* for shared entries
//	go test -run Script ./redlock/transport               the Lua script with wrong clocks, old requests, and expired or lost counters
//	go test -run EachPair ./internal/change               all quorums of all steps of a change, for each pair of lists of 1 to 7 masters
//	go test -run UnderLoad ./internal/change              all kinds of locks from one master to five, to six, one replaced, and back to one
//	go test -tags full -run RealServers ./internal/change the same changes on real servers, following the text that doctor prints
//
// To add a model, write its state as a struct without pointers, and its steps as functions that change it. The search
// is in search_test.go.
package model
