package redlock

// This file contains the parts of Status that exist only for version 0.1: its ownerless values and
// its strict mode. Skip it unless you are working on compatibility with that version.

import (
	"fmt"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/redlock/diagnosis"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// isLegacyValue reports whether a key's value was set by a version 0.1 client. Such a value names
// no owner and looks like a SHA-1 hash that any program might have stored, so it is recognized only
// if the same master also stores a counter for the lock.
func isLegacyValue(value string, counter Token) bool {
	return keyspace.IsRandomPart(value) && counter > 0
}

// markerError returns the reason a master cannot vote in strict mode, or nil.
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
