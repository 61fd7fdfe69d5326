// Package quorum counts votes, for programs that need the agreement of several servers. The lock
// uses its parts in this way:
//
//   - [Majority] is the number of masters that must grant a lock, and [Valid] checks any other
//     number that a user chooses (redlock/settings.go).
//   - A [Tally] counts the votes on each acquire, extension and release
//     (redlock/internal/vote/ballot.go).
//   - [Intersection] tells `redlock doctor` how many masters may lose their data.
//   - [Ask] queries all masters at once for the checks of their setup. An acquire does not use
//     it, because package transport sends the requests of many callers together.
//
// # The idea
//
// Two majorities of the same voters have a voter in common. Out of 5, any two
// sets of 3 share at least 3 + 3 - 5 = 1. So if a voter says yes to only one
// side at a time, two sides cannot both have a majority. And at least one member
// of every later majority knows what an earlier majority has decided. A lock on
// several masters relies on that one voter.
//
// Counts for quorums of the smallest size, [Majority]:
//
//	voters   quorum   may fail   any two share, at least
//	   1        1         0        1
//	   2        2         0        2
//	   3        2         1        1
//	   4        3         1        2
//	   5        3         2        1
//	   7        4         3        1
//
// Four voters survive as many failures as three. But their quorums share two
// voters, so two voters must lose their data before two quorums can miss each
// other.
//
// # What is guaranteed
//
// Each voter counts once. A [Tally] is won or lost at the first vote that decides
// it, and no later vote changes that. So nothing has to wait for the slowest
// voter. [Ask] yields each answer exactly once, in order of arrival, and leaves
// no goroutine behind.
//
// # What is not guaranteed
//
// The package cannot know whether the voters are the right ones. All sides must
// use the same n voters and the same quorum. No voter may be listed twice. A
// voter must remember its vote for as long as it matters.
//
// The package knows nothing of Redis, networks or clocks.
package quorum
