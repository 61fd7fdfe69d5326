package live

import (
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live/cluster"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/redlock"
)

// member is a server of a lock that does not use Redis. It implements [chaos.BackendMaster].
type member struct {
	*cluster.Server
	redisOnly
	backend *backend
}

func (m member) StepClock(d time.Duration) (proof string, err error) {
	return m.Server.StepClock(m.backend.ctx, d)
}

func (m member) Kill() (proof string, err error) {
	return "its process has ended", m.Server.Kill(m.backend.ctx)
}

func (m member) Start() (proof string, err error) { return "", m.Restart(m.backend.ctx) }
func (m member) Hang() (proof string, err error) {
	return "its process is stopped", m.Pause(m.backend.ctx)
}
func (m member) Resume() (proof string, err error) { return "", m.Server.Resume(m.backend.ctx) }

// redisOnly has what a scenario can do only with Redis masters.
type redisOnly struct{}

func (redisOnly) Key() (chaos.Key, error) { return chaos.Key{}, errRedisOnly }

func (redisOnly) PowerLoss() (string, error)        { return "", errRedisOnly }
func (redisOnly) SetCounter(redlock.Token) error    { return errRedisOnly }
func (redisOnly) Evict() (string, error)            { return "", errRedisOnly }
func (redisOnly) PauseReplication() (string, error) { return "", errRedisOnly }
func (redisOnly) Failover() (string, error)         { return "", errRedisOnly }

var errRedisOnly = masters.Unsupported("the harness can do this only with Redis masters")
