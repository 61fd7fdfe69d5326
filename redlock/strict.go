package redlock

import (
	"errors"

	"github.com/quorumlock/quorumlock/redlock/internal/leaf"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// WithStrict gives no vote to a master without a marker. So a master that has lost all its data lets no second client in. It counts again
// after an operator has run `redlock init`. All clients of the masters must use it.
//
// Deprecated: Use [WithRejoinDelay], which needs no operator. It covers restarts, but not FLUSHALL.
func WithStrict() Option {
	return Option{name: "WithStrict", clientOnly: true, set: func(s *settings) { s.strict = true }}
}

// MarkerKey is the key of a master's marker.
//
// Deprecated: Use [WithRejoinDelay], which stores nothing.
const MarkerKey = transport.MarkerKey

// ErrUnmarked is the reason of a master without a marker. The call fails with ErrNoQuorum if too few masters are left.
//
// Deprecated: Use [WithRejoinDelay] and [RejoinError].
var ErrUnmarked = transport.ErrUnmarked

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
