//go:build !race

package simtest

import "github.com/quorumlock/quorumlock/internal/testing/tier"

// slowdown divides the situations' numbers of seeds, so that make test runs a fifth of them. See also size_race_test.go.
var slowdown = tier.Size(5, 1)

// defaultSeeds is the size of the search. In make test, each guarantee must still be checked.
var defaultSeeds = tier.Size[uint64](seedsForCheckers, seedsForAll)
