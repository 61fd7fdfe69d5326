//go:build !race

package simtest

import "github.com/quorumlock/quorumlock/internal/testing/tier"

// slowdown divides the numbers of seeds. All of them run in make test-all, except with the race detector; see
// size_race_test.go.
var slowdown = tier.Size(5, 1)
