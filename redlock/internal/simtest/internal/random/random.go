// Package random provides seeded random numbers that goroutines can share.
package random

import (
	"math/rand/v2"
	"sync"
	"time"
)

// A Source is a seeded random number generator that is safe for concurrent use.
type Source struct {
	mu     sync.Mutex
	random *rand.Rand
}

// New returns the generator of a seed.
func New(seed uint64) *Source { return &Source{random: rand.New(rand.NewPCG(seed, 1))} }

// IntN returns a number in [0, n).
func (s *Source) IntN(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.random.IntN(n)
}

// UpTo returns a duration in [0, most].
func (s *Source) UpTo(most time.Duration) time.Duration { return time.Duration(s.IntN(int(most) + 1)) }

// Percent returns true with the given chance.
func (s *Source) Percent(chance int) bool { return s.IntN(100) < chance }

// OneOf returns one of the values at random. Repeating a value makes it more likely.
func OneOf[T any](source interface{ IntN(int) int }, values ...T) T {
	return values[source.IntN(len(values))]
}

// Read implements io.Reader, for inject.WithRandom.
func (s *Source) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(s.IntN(256))
	}
	return len(p), nil
}
