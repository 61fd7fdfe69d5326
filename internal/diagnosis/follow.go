package diagnosis

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/transport"
)

const (
	// A follower polls once per TTL, clamped to these bounds.
	minFollowInterval = time.Second
	maxFollowInterval = 10 * time.Second

	// followIdle is how long a follower keeps running after the last request. It matches go-redis's
	// default idle connection timeout.
	followIdle = 30 * time.Minute
)

// A follower tracks which server a master's host name points to and informs the transport. It polls
// on a separate connection so that existing connections keep working while lookups are slow or
// failing, which would not be possible with a maximum connection age.
type follower struct {
	server  *transport.Redis
	config  *Config
	used    atomic.Bool // the master was used since the last poll
	running atomic.Bool
}

// newFollower returns a follower for server, or nil if its client cannot follow a host name; see
// [transport.Redis.CanFollow].
func newFollower(server *transport.Redis, s *Config) *follower {
	if !server.CanFollow() {
		return nil
	}
	prepareFollowing(server, s.Timeout)
	return &follower{server: server, config: s}
}

// prepareFollowing arranges for server to resolve its host name again whenever a connection turns
// out to reach an unexpected server.
func prepareFollowing(server *transport.Redis, timeout MasterTimeout) {
	server.SetLookUp(func(ctx context.Context) { lookUp(ctx, server, timeout) })
}

// lookUp opens a new connection and tells the transport which server it reached, unless the probe
// fails or reaches a replica.
func lookUp(ctx context.Context, server *transport.Redis, timeout MasterTimeout) {
	ctx, cancel := context.WithTimeout(ctx, serverTimeout(server, timeout))
	defer cancel()
	o := server.FixedAddress()
	p := newProbe(ctx, *o, o.Dialer, timeout)
	defer p.close()
	p.ask(ctx)
	if p.runID != "" {
		server.Follow(p.runID)
	}
}

// noteUse records that the master is in use and starts the follower if necessary. The follower
// stops when lifetime is done, at the latest. A nil follower does nothing.
func (f *follower) noteUse(lifetime context.Context) {
	if f == nil {
		return
	}
	f.used.Store(true)
	if !f.running.Swap(true) {
		go f.run(lifetime)
	}
}

// run polls until lifetime is done, the master has been unused for followIdle, or the client has no
// connections to it.
func (f *follower) run(lifetime context.Context) {
	defer f.running.Store(false)
	pause := min(max(f.config.TTL, minFollowInterval), maxFollowInterval)
	for idle := time.Duration(0); idle <= followIdle; idle += pause {
		select {
		case <-time.After(pause):
		case <-lifetime.Done():
			return
		}
		if f.used.Swap(false) {
			idle = 0
		}
		if f.server.Client().PoolStats().TotalConns == 0 {
			return // the next connection will resolve the name anyway
		}
		lookUp(lifetime, f.server, f.config.Timeout)
	}
}

// findMove adds a finding if new connections reach a different server than the client's existing
// ones do. It queries the client again to rule out a restart between the two connections, in which
// case the first server would be gone.
func findMove(ctx context.Context, m *MasterHealth, client redis.UniversalClient, reached string) (found bool) {
	if !m.hasRunID() || m.RunID == reached {
		return false
	}
	var again MasterHealth
	again.parseInfo(client.Info(ctx, "server").Val())
	if again.RunID != m.RunID {
		return false
	}
	m.addFinding(FindingMoved, "now points to a different server, but this client still has connections to the old one, "+
		"so clients that started later may get the same lock")
	return true
}
