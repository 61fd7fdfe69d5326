//go:build !race

package simtest

// slowdown divides the numbers of seeds. Without the race detector, all seeds run; see
// size_race_test.go.
const slowdown = 1
