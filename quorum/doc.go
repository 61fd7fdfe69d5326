// Package quorum counts votes for programs that need several servers to agree. The lock uses it as
// follows:
//
//   - [Majority] gives the number of masters that must grant a lock, and [Valid] checks a custom
//     quorum size (redlock/settings.go).
//   - A [Tally] counts the votes for each acquisition, extension and release
//     (redlock/internal/vote/ballot.go).
//   - [Intersection] tells `redlock doctor` how many masters may lose their data.
//   - [Ask] queries all masters concurrently to check their setup. It is not used to acquire locks,
//     because package transport batches requests from many callers.
//
// # The idea
//
// Any two majorities of the same voters overlap. With 5 voters, for example, two sets of 3 share at
// least 3 + 3 - 5 = 1. As long as each voter supports only one side at a time, two sides cannot
// both hold a majority. Likewise, every later majority includes at least one voter that knows what
// an earlier majority decided. A lock that spans several masters depends on that one voter.
//
// For the smallest quorum size, [Majority], the numbers are:
//
//	voters   quorum   may fail   any two share, at least
//	   1        1         0        1
//	   2        2         0        2
//	   3        2         1        1
//	   4        3         1        2
//	   5        3         2        1
//	   7        4         3        1
//
// Four voters tolerate no more failures than three. However, their quorums overlap in two voters,
// both of which would have to lose their data for one quorum to miss another's decision.
//
// # What is guaranteed
//
// Each voter is counted once. A [Tally] is won or lost as soon as the deciding vote arrives, and
// later votes cannot change the outcome, so there is no need to wait for the slowest voter. [Ask]
// yields each answer exactly once, in arrival order, and leaks no goroutines.
//
// # What is not guaranteed
//
// The package cannot verify that it was given the right voters. All sides must use the same n
// voters and the same quorum size, no voter may be listed twice, and each voter must remember its
// vote for as long as it matters.
//
// The package knows nothing about Redis, networks or clocks.
package quorum
