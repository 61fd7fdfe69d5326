//go:build !race

package simtest

// slowdown divides the numbers of seeds.
const slowdown = 1
