package redlock

// This file has what Status needs only for version 0.1: that version's values, which have no owner,
// and its strict mode. Skip it unless you work on compatibility with that version.

import (
	"fmt"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/redlock/diagnosis"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// isLegacyValue reports whether a client of version 0.1 has set a key with this value, on a master
// with this counter. Such a value has only the random part, and so looks like any SHA-1 hash that
// another program may have stored. Only the lock's counter tells the two apart.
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
