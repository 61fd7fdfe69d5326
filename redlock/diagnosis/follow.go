package diagnosis

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

const (
	// A follower asks once per TTL, within these bounds.
	minFollowPause = time.Second
	maxFollowPause = 10 * time.Second

	// followIdle is how long a follower goes on after the last request. By default, go-redis closes a connection that was idle for so long.
	followIdle = 30 * time.Minute
)

// A follower tells a master where its host name leads. It asks on a connection of its own, so the open connections go on working while
// look-ups are slow or fail. A maximum age for connections would not allow that.
type follower struct {
	server  *transport.Redis
	config  *Config
	used    atomic.Bool // since the last question
	running atomic.Bool
}

// newFollower returns nil if the master has no name to follow.
func newFollower(server *transport.Redis, s *Config) *follower {
	if !server.CanFollow() {
		return nil
	}
	prepareFollowing(server, s.Timeout)
	return &follower{server: server, config: s}
}

// prepareFollowing lets a master look its name up whenever a connection shows an unexpected server.
func prepareFollowing(server *transport.Redis, timeout MasterTimeout) {
	server.SetLookUp(func(ctx context.Context) { lookUp(ctx, server, timeout) })
}

// lookUp tells a master which server a new connection reaches, unless that fails or leads to a replica.
func lookUp(ctx context.Context, server *transport.Redis, timeout MasterTimeout) {
	ctx, cancel := context.WithTimeout(ctx, visitTimeout(server, timeout))
	defer cancel()
	o := server.FixedAddress()
	p := newProbe(ctx, *o, o.Dialer, timeout)
	defer p.close()
	p.ask(ctx)
	if p.runID != "" {
		server.Follow(p.runID)
	}
}

// noteUse starts the follower, or keeps it running until lifetime ends.
func (f *follower) noteUse(lifetime context.Context) {
	if f == nil {
		return
	}
	f.used.Store(true)
	if !f.running.Swap(true) {
		go f.run(lifetime)
	}
}

func (f *follower) run(lifetime context.Context) {
	defer f.running.Store(false)
	pause := min(max(f.config.TTL, minFollowPause), maxFollowPause)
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
			return // the next connection looks the name up anyway
		}
		lookUp(lifetime, f.server, f.config.Timeout)
	}
}

// findMove adds a finding if new connections reach another server than the client's open ones. It asks again, because after a restart
// between two connections the first server would be gone.
func findMove(ctx context.Context, m *MasterHealth, client redis.UniversalClient, reached string) (found bool) {
	if !m.hasRunID() || m.RunID == reached {
		return false
	}
	var again MasterHealth
	again.parseInfo(client.Info(ctx, "server").Val())
	if again.RunID != m.RunID {
		return false
	}
	m.addFinding(FindingMoved, "leads to another server now, and this client still has connections to the former one, "+
		"so clients that started later may get the same lock")
	return true
}
