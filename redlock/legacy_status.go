package redlock

// This file has what Status needs only for version 0.1: that version's values, which have no owner,
// and its strict mode. Skip it unless you work on compatibility with that version.

import (
	"fmt"

	"github.com/quorumlock/quorumlock/redlock/diagnosis"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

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
