package redlock

import (
	"context"
	"errors"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/leaf"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// WithStrict gives no vote to a master without a marker. So a master that has lost all its data lets no second client in. It counts again
// after an operator has run `redlock init`. All clients of the masters must use it.
//
// Deprecated: Use [WithRejoinDelay], which needs no operator. It covers restarts, but not FLUSHALL.
func WithStrict() Option {
	return Option{clientOnly: "WithStrict", set: func(s *settings) { s.strict = true }}
}

// MarkerKey is the key of a master's marker.
//
// Deprecated: Use [WithRejoinDelay], which stores nothing.
const MarkerKey = transport.MarkerKey

// ErrUnmarked is the reason of a master without a marker. The call fails with ErrNoQuorum if too few masters are left.
//
// Deprecated: Use [WithRejoinDelay] and [RejoinError].
var ErrUnmarked = transport.ErrUnmarked

// Initialization has the settings of [Client.Initialize].
//
// Deprecated: Use [WithRejoinDelay], which needs no initialization.
type Initialization struct {
	// LongestTTL is the longest lease of any client of these masters. Initialize waits for this long.
	LongestTTL time.Duration

	// First is for masters of which no majority has a marker. All of them must answer. Tokens that all masters have lost are then exceeded
	// only if the masters' clocks are right.
	First bool

	// Tell receives lines about the progress. It may be nil.
	Tell func(line string)
}

// Initialize gives a marker to each master without one, see [WithStrict]. Later tokens are above all earlier ones. It is for operators, who
// first find out why a master has lost its data. Make the client with [New], because [Connect] needs a quorum of markers.
//
// The error matches ErrInvalid, ctx's error, or ErrNoQuorum if a master is left without a marker. The call can be repeated.
//
// Deprecated: Use [WithRejoinDelay], which needs no initialization.
func (c *Client) Initialize(ctx context.Context, how Initialization) error {
	switch {
	case ctx == nil:
		return invalid("the context is nil")
	case !c.settings.strict || c.servers == nil:
		return invalid("Initialize needs a client of Redis servers with WithStrict")
	case how.LongestTTL < MinTTL || how.LongestTTL > MaxTTL:
		return invalid("the longest TTL %v is not within %v and %v", how.LongestTTL, MinTTL, MaxTTL)
	case c.core.closed():
		return errClosed
	case how.Tell == nil:
		how.Tell = func(string) {}
	}
	return initializer{c}.initialize(ctx, how)
}

// counterKey returns the key of a lock's counter.
func (s *settings) counterKey(name string) string {
	if s.strict {
		return transport.SharedCounterKey(name)
	}
	return transport.CounterKey(name)
}

var errCopiedMarker = errors.New("has the marker of another master: it is the same server, or has a copy of its data")

// markers has the master that has shown each marker. If two show the same one, either may be the copy, so neither counts from then on.
type markers struct {
	mu      leaf.Mutex
	shownBy map[transport.Marker]int // -1 after a second master
}

// check returns an error if another master has shown the marker too.
func (m *markers) check(master int, marker transport.Marker) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.shownBy == nil {
		m.shownBy = map[transport.Marker]int{}
	}
	if first, known := m.shownBy[marker]; known && first != master {
		m.shownBy[marker] = -1
		return errCopiedMarker
	}
	m.shownBy[marker] = master
	return nil
}
