package sim

import (
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// A scriptMaster implements [chaos.BackendMaster] for a scenario.
type scriptMaster struct {
	*master
	backend *backend
}

func (m scriptMaster) Key() (chaos.Key, error) {
	_, _, held := m.store.Get(lockName, m.wall())
	counter, err := m.store.Counter(lockName, m.wall())
	return chaos.Key{Held: held, Counter: counter}, err
}

func (m scriptMaster) StepClock(d time.Duration) (string, error) {
	const clockTime = "15:04:05.000"
	before := m.wall()
	m.offset += d
	return fmt.Sprintf("TIME %s, then %s", before.Format(clockTime), m.wall().Format(clockTime)), nil
}

func (m scriptMaster) Kill() (string, error) {
	if m.down {
		return "", fmt.Errorf("%w: it is already down", errNoEffect)
	}
	m.kill()
	return fmt.Sprintf("it had %d keys", m.store.Len()), nil
}

func (m scriptMaster) Start() (string, error) {
	if !m.down {
		return "", fmt.Errorf("%w: it is not down", errNoEffect)
	}
	m.start()
	if s := m.backend.scenario; !s.Durable && !s.Everysec {
		m.lackAppendOnlyFile()
	}
	return fmt.Sprintf("it has %d keys", m.store.Len()), nil
}

func (m scriptMaster) StartedEmpty() bool { return m.store.Len() == 0 }

func (m scriptMaster) PowerLoss() (string, error) {
	return m.loseKeys(func() {
		m.restart()
		switch s := m.backend.scenario; {
		case s.Durable: // every write is already on disk
		case s.Everysec:
			m.store.Revert(m.backend.Now() - time.Second)
		default:
			m.lackAppendOnlyFile()
		}
	})
}

func (m scriptMaster) Flush() (string, error) {
	before := m.store.Len()
	m.store.Clear()
	return fmt.Sprintf("it had %d keys and now has 0", before), nil
}

func (m scriptMaster) PauseReplication() (string, error) {
	m.backend.paused[m.master] = m.backend.Now()
	return "", nil
}

func (m scriptMaster) Failover() (string, error) {
	return m.loseKeys(func() {
		m.disconnect() // not a restart, because the replica has the same uptime
		if since, paused := m.backend.paused[m.master]; paused {
			m.store.Revert(since)
		}
	})
}

// loseKeys calls inject and returns an error if the number of keys did not change.
func (m scriptMaster) loseKeys(inject func()) (string, error) {
	before := m.store.Len()
	inject()
	if m.store.Len() == before {
		return "", fmt.Errorf("%w: it still has all %d keys", errNoEffect, before)
	}
	return fmt.Sprintf("it had %d keys and now has %d", before, m.store.Len()), nil
}

func (m scriptMaster) Hang() (string, error) {
	m.kernel.stop(&m.host)
	m.updateGroup()
	return "", nil
}

func (m scriptMaster) Resume() (string, error) {
	if m.host.paused == 0 {
		return "", fmt.Errorf("%w: it is not hung", errNoEffect)
	}
	m.kernel.resumeHost(&m.host)
	m.updateGroup()
	return "", nil
}

func (m scriptMaster) Evict() (string, error) {
	if key, err := m.Key(); err != nil || !key.Held {
		return "", fmt.Errorf("%w: it does not have the lock's key", errNoEffect)
	}
	return m.loseKeys(m.store.Evict)
}

func (m scriptMaster) SetCounter(n redlock.Token) error {
	_, _, err := m.store.Do(m.wall(), "SET", transport.CounterKey(lockName), fmt.Sprint(n))
	return err
}
