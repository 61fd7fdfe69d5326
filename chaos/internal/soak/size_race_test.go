//go:build long && race

package soak

// doublings is how often the tests double their lease and its timeouts. With the race detector, a
// round trip to embedded masters takes up to 300 ms on a busy machine.
const doublings = 2
