//go:build race

package simtest

// slowdown divides the numbers of seeds, because the race detector makes each one slow.
const slowdown = 10

// defaultSeeds is the size of the search.
const defaultSeeds = seedsForAll / slowdown
