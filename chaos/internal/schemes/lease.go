package schemes

import (
	"encoding/hex"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/clock"
)

// forever is the remaining time of a lock that never expires. It is only a century, so that it can
// be added to a time without overflow.
const forever = 100 * 365 * 24 * time.Hour

// A lease computes the remaining time as most clients do: from the reply, on the client's own
// clock. This overestimates it by the duration of the request.
type lease struct {
	clock clock.Clock

	mu    sync.Mutex // a watchdog uses the lease concurrently
	ttl   time.Duration
	since clock.Reading
}

// begin starts or extends the lease.
func (l *lease) begin(ttl time.Duration) {
	now := l.clock.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ttl, l.since = ttl, now
}

func (l *lease) Remaining() time.Duration {
	now := l.clock.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ttl == forever {
		return forever
	}
	return max(l.ttl-now.Since(l.since), 0)
}

// newValue returns a random value that identifies an attempt's key.
func newValue(env chaos.Env) (string, error) {
	var value [20]byte
	if _, err := io.ReadFull(env.Random, value[:]); err != nil {
		return "", fmt.Errorf("read random bytes: %w", err)
	}
	return hex.EncodeToString(value[:]), nil
}
