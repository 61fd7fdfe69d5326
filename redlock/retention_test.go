package redlock_test

import (
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestDefaultRetentionFollowsTheLease(t *testing.T) {
	const lease = 1000 * time.Hour
	for name, option := range map[string]redlock.Option{"ttl": redlock.WithTTL(lease), "hold": redlock.WithMinHold(lease)} {
		m := newMemoryMasters(3)
		take(t, m.client(t), name, option)
		if left := m.timeLeft(0, transport.CounterKey(name)); left != 2*lease {
			t.Errorf("%s: the counter lives for %v, want %v", name, left, 2*lease)
		}
	}
}
