package redlock

// This file has what Status needs only for version 0.1: that version's values, which have no owner,
// and its strict mode. Skip it unless you work on compatibility with that version.

import (
	"fmt"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/redlock/diagnosis"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// isLegacyValue reports whether the value of a key comes from a client of version 0.1. Such a value
// names no owner, and looks like a SHA-1 hash that any other program may have stored. So it counts
// only if the same master also has a counter for the lock.
func isLegacyValue(value string, counter Token) bool {
	return keyspace.IsRandomPart(value) && counter > 0
}

// markerError returns why a master does not count in strict mode, or nil.
func (r *statusRead) markerError(master int) error {
	if !r.settings.strict {
		return nil
	}
	marker := r.replies[transport.MarkerKey][master]
	if marker.Err == nil && diagnosis.MarkerID(marker.Holder) == "" {
		return fmt.Errorf("%w; see redlock init --help", transport.ErrUnmarked)
	}
	return marker.Err
}
