package live

import (
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/live/cluster"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/redlock"
)

// clusterServer adapts the server of a non-Redis lock to [chaos.BackendMaster].
type clusterServer struct {
	*cluster.Server
	redisOnly
	backend *backend
}

func (s clusterServer) StepClock(d time.Duration) (proof string, err error) {
	return s.Server.StepClock(s.backend.ctx, d)
}

func (s clusterServer) Kill() (proof string, err error) {
	return "its process exited", s.Server.Kill(s.backend.ctx)
}

func (s clusterServer) Start() (proof string, err error) { return "", s.Restart(s.backend.ctx) }
func (s clusterServer) Hang() (proof string, err error) {
	return "its process is stopped", s.Pause(s.backend.ctx)
}
func (s clusterServer) Resume() (proof string, err error) { return "", s.Server.Resume(s.backend.ctx) }

// redisOnly stubs out the operations that only Redis masters support.
type redisOnly struct{}

func (redisOnly) Key() (chaos.Key, error) { return chaos.Key{}, errRedisOnly }

func (redisOnly) PowerLoss() (string, error)        { return "", errRedisOnly }
func (redisOnly) SetCounter(redlock.Token) error    { return errRedisOnly }
func (redisOnly) Evict() (string, error)            { return "", errRedisOnly }
func (redisOnly) Flush() (string, error)            { return "", errRedisOnly }
func (redisOnly) PauseReplication() (string, error) { return "", errRedisOnly }
func (redisOnly) Failover() (string, error)         { return "", errRedisOnly }

var errRedisOnly = masters.Unsupported("the harness can do this only with Redis masters")
