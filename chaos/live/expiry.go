package live

import "time"

// KeyTTL implements [chaos.ExpiringMaster]. It ignores keys that last much longer than a lease, because these may be counters.
func (m *master) KeyTTL() (longest time.Duration, err error) {
	keys, err := m.lockKeys()
	if err != nil {
		return 0, err
	}
	lease := m.backend.run.Scenario.TTL
	limit := max(3*lease, lease+2*time.Second) // a lock may round up to seconds, and add one
	for _, key := range keys {
		ttl, err := m.Client().PTTL(m.backend.ctx, key).Result()
		if err != nil {
			return 0, err
		}
		if ttl <= limit {
			longest = max(longest, ttl)
		}
	}
	return longest, nil
}
