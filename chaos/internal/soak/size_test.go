//go:build long && !race

package soak

// doublings is how often the tests double their lease and its timeouts.
const doublings = 0
