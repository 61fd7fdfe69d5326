package live

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/redlock"
)

// master adapts a Redis master to [chaos.BackendMaster].
type master struct {
	*masters.Master // replaced by the replica on promotion
	name            string
	backend         *backend
	replica         *masters.Replica // nil if there is none
	keys            int64            // number of keys when it was last killed or restarted
}

func (m *master) Name() string { return m.name }

func (m *master) Key() (key chaos.Key, err error) {
	b := m.backend
	if key.Held, err = m.isHeld(); err != nil {
		return key, err
	}
	key.Counter, err = m.Client().Get(b.ctx, b.counter()).Int64()
	if errors.Is(err, redis.Nil) {
		err = nil
	}
	return key, err
}

func (m *master) SetCounter(n redlock.Token) error {
	return m.Client().Set(m.backend.ctx, m.backend.counter(), n, time.Hour).Err()
}

// lockKeys returns the lock's keys. For a lock program, these are all existing keys that contain
// the lock name. For other schemes, it returns just the lock name, whether or not that key exists.
func (m *master) lockKeys() (keys []string, err error) {
	b := m.backend
	if b.run.Scheme.Program == "" {
		return []string{b.lock()}, nil
	}
	return m.Keys(b.ctx)
}

// HasAnyKey reports whether the master may store one of a lock program's keys.
func (m *master) HasAnyKey() bool {
	keys, err := m.lockKeys()
	return err != nil || len(keys) > 0
}

// isHeld reports whether a client holds the lock on this master. For a lock program it ignores keys
// without a TTL, which may be counters.
func (m *master) isHeld() (bool, error) {
	b := m.backend
	keys, err := m.lockKeys()
	if err != nil || len(keys) == 0 {
		return false, err
	}
	if b.run.Scheme.Program == "" {
		held, err := m.Client().Exists(b.ctx, keys...).Result()
		return held > 0, err
	}
	for _, key := range keys {
		if ttl, err := m.Client().PTTL(b.ctx, key).Result(); err != nil || ttl > 0 {
			return err == nil, err
		}
	}
	return false, nil
}

func (m *master) StepClock(d time.Duration) (proof string, err error) {
	step, err := m.Master.StepClock(m.backend.ctx, d)
	return "Redis " + step.String(), err
}

func (m *master) Kill() (proof string, err error) {
	if m.keys, err = m.Client().DBSize(m.backend.ctx).Result(); err != nil {
		return "", err
	}
	if g := m.backend.group; g != nil {
		g.lostAt = m.backend.Now()
	}
	return fmt.Sprintf("it had %d keys", m.keys), m.Master.Kill(m.backend.ctx)
}

// Start restarts the master and verifies that it kept or lost its keys, according to its
// persistence mode. It skips the check if the master had no keys when it was killed.
func (m *master) Start() (proof string, err error) {
	if err := m.Restart(m.backend.ctx); err != nil {
		return "", err
	}
	keys, err := m.Client().DBSize(m.backend.ctx).Result()
	if err != nil {
		return "", err
	}
	if keeps := m.backend.run.persistence() != masters.NoPersistence; m.keys > 0 && (keys > 0) != keeps {
		return "", masters.NoEffect("the master had %d keys before and %d after", m.keys, keys)
	}
	m.keys = keys
	return fmt.Sprintf("it has %d keys", keys), nil
}

func (m *master) StartedEmpty() bool { return m.keys == 0 }

func (m *master) PowerLoss() (proof string, err error) { return m.Master.PowerLoss(m.backend.ctx) }
func (m *master) Hang() (proof string, err error)      { return m.Pause(m.backend.ctx) }
func (m *master) Resume() (proof string, err error)    { return "", m.Master.Resume(m.backend.ctx) }

func (m *master) Flush() (proof string, err error) { return m.Master.Flush(m.backend.ctx) }

func (m *master) FailWrites(fail bool) (proof string, err error) {
	return m.Master.FailWrites(m.backend.ctx, fail)
}

// Evict evicts the lock's expiring keys under a policy that targets keys with a TTL. On a real
// server, it also verifies that the client's Check warns about the policy, because an operator
// should find out before a key is evicted. Like a cache, the master then remains nearly full.
func (m *master) Evict() (proof string, err error) {
	const policy = "volatile-ttl"
	b := m.backend
	m.awaitLock()
	keys, err := m.lockKeys()
	if err != nil {
		return "", err
	}
	if ttl, err := m.Client().PTTL(b.ctx, b.counter()).Result(); err != nil {
		return "", err
	} else if ttl > 0 {
		keys = append(keys, b.counter())
	}
	warning, err := m.WithPolicy(b.ctx, policy, m.evictionWarning)
	// Embedded masters have no eviction policy; they emulate the eviction.
	if err != nil && !errors.Is(err, masters.ErrKind) {
		return "", err
	}
	proof, err = m.Master.Evict(b.ctx, policy, keys...)
	if err == nil {
		err = m.StayFull(b.ctx, policy)
	}
	return warning + proof, err
}

// evictionWarning returns the warning from the client's Check about m's eviction policy.
func (m *master) evictionWarning() (string, error) {
	b := m.backend
	var clients []redis.UniversalClient
	for _, m := range b.masters {
		clients = append(clients, m.Client())
	}
	ttl := b.run.Scenario.TTL
	locks, err := redlock.New(clients, redlock.WithTTL(ttl), redlock.WithMasterTimeout(ttl/2))
	if err != nil {
		return "", err
	}
	defer locks.Close()
	health, err := locks.Check(b.ctx)
	if err != nil {
		return "", err
	}
	findings := health.Masters[slices.Index(b.masters, m)].Findings
	i := slices.IndexFunc(findings, func(f redlock.Finding) bool { return f.Code == redlock.FindingEviction })
	if i < 0 {
		return "", fmt.Errorf("no warning about the eviction policy among the findings: %v", findings)
	}
	return fmt.Sprintf("Check warned: %v; ", findings[i]), nil
}

// awaitLock waits briefly for the lock to appear on m. A client holds the lock as soon as a quorum
// grants it; the remaining masters follow a moment later, if at all.
func (m *master) awaitLock() {
	const interval = 5 * time.Millisecond
	b := m.backend
	for end := b.Now() + b.run.Scenario.TTL/8; b.Now() < end; {
		if key, err := m.Key(); err != nil || key.Held || b.Wait(interval) != nil {
			return
		}
	}
}

func (m *master) PauseReplication() (proof string, err error) {
	if m.replica, err = m.StartReplica(m.backend.ctx); err != nil {
		return "", err
	}
	return m.replica.Cut(m.backend.ctx)
}

func (m *master) Failover() (proof string, err error) {
	m.awaitLock()
	killed, err := m.Kill()
	if err != nil {
		return "", err
	}
	if proof, err = m.promote(); err != nil {
		return "", err
	}
	keys, err := m.Client().DBSize(m.backend.ctx).Result()
	if err == nil && keys >= m.keys {
		err = masters.NoEffect("its replica has %d of the %d keys", keys, m.keys)
	}
	return killed + "; " + proof, err
}

// promote promotes the killed master's replica and redirects all clients to it.
func (m *master) promote() (proof string, err error) {
	if m.replica == nil {
		return "", fmt.Errorf("master %s has no replica", m.name)
	}
	promoted, err := m.replica.Promote(m.backend.ctx)
	if err != nil {
		return "", err
	}
	m.Master = m.replica.Master
	for _, c := range m.backend.clients {
		c.Redirect(m.name, m.Master)
	}
	return promoted, nil
}
