package live

import "time"

// KeyTTL implements [chaos.ExpiringMaster]. It ignores keys that last much longer than a lease, because these may be counters.
func (m *master) KeyTTL() (longest time.Duration, err error) {
	keys, err := m.lockKeys()
	if err != nil {
		return 0, err
	}
	for _, key := range keys {
		ttl, err := m.Client().PTTL(m.backend.ctx, key).Result()
		if err != nil {
			return 0, err
		}
		if ttl <= 3*m.backend.run.Scenario.TTL {
			longest = max(longest, ttl)
		}
	}
	return longest, nil
}
