package live

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
)

// KeyTTL implements [chaos.ExpiringMaster].
func (m *master) KeyTTL() (longest time.Duration, err error) {
	ttls, err := m.leasedKeys()
	for _, ttl := range ttls {
		longest = max(longest, ttl)
	}
	return longest, err
}

// DropKey implements [chaos.KeyDroppingMaster].
func (m *master) DropKey() (proof string, err error) {
	ttls, err := m.leasedKeys()
	if err != nil {
		return "", err
	}
	keys := slices.Sorted(maps.Keys(ttls))
	if len(keys) == 0 {
		return "", masters.NoEffect("it does not have the lock's key")
	}
	deleted, err := m.Client().Del(m.backend.ctx, keys...).Result()
	if err == nil && deleted == 0 {
		err = masters.NoEffect("the key had already expired")
	}
	return "DEL removed " + strings.Join(keys, " and "), err
}

// leasedKeys returns the TTL of each of the lock's keys. It skips keys that have no TTL or live
// much longer than a lease, since they may be counters.
func (m *master) leasedKeys() (map[string]time.Duration, error) {
	keys, err := m.lockKeys()
	if err != nil {
		return nil, err
	}
	lease := m.backend.run.Scenario.TTL
	limit := max(3*lease, lease+2*time.Second) // a lock may round up to whole seconds and add one
	ttls := map[string]time.Duration{}
	for _, key := range keys {
		ttl, err := m.Client().PTTL(m.backend.ctx, key).Result()
		if err != nil {
			return nil, err
		}
		if ttl > 0 && ttl <= limit {
			ttls[key] = ttl
		}
	}
	return ttls, nil
}
