package diagnosis

import (
	"cmp"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/dial"
	"github.com/quorumlock/quorumlock/internal/transport"
)

const (
	// defaultTimeout is how long to wait for a reply if no master timeout is configured. The
	// timeout derived from the TTL would be too short: it exists to protect a lease, and a check
	// holds none.
	defaultTimeout = 2 * time.Second

	// probeTimeout is the minimum time allowed for testing whether a master is unresponsive because
	// of a TLS mismatch. It is also the minimum for census.grace.
	probeTimeout = 250 * time.Millisecond

	// maxDialTimeout keeps the time limits that are derived from a dial timeout from overflowing.
	maxDialTimeout = 365 * 24 * time.Hour
)

// A MasterTimeout is the explicitly configured master timeout, or 0 if there is none. All of a
// check's time limits are derived from it and from the dial timeout.
type MasterTimeout time.Duration

// answer returns how long to wait for a single reply.
func (t MasterTimeout) answer() time.Duration { return cmp.Or(2*time.Duration(t), defaultTimeout) }

// probe returns the time allowed for detecting a TLS mismatch. A handshake with a high-latency
// master takes longer than probeTimeout.
func (t MasterTimeout) probe() time.Duration { return max(time.Duration(t), probeTimeout) }

// withReplyTimeout returns a copy of client that waits t.answer() for each reply and does not retry
// after a timeout.
func withReplyTimeout(client *redis.Client, t MasterTimeout) *redis.Client {
	client = transport.WithTimeout(client, t.answer())
	client.Options().MaxRetries = 0 // the copy has its own options
	return client
}

// serverTimeout returns the time allowed to connect to a master, authenticate and receive all
// replies.
func serverTimeout(server *transport.Redis, t MasterTimeout) time.Duration {
	connecting := DialTimeout(server.Client())
	if o := server.FixedAddress(); o != nil && dial.HasName(o.Network, o.Addr) {
		// Allow the full dial timeout even if it is the go-redis default, because an unresponsive
		// first IP address consumes half of it.
		connecting = min(o.DialTimeout, maxDialTimeout)
	}
	return max(defaultTimeout, connecting+cmp.Or(4*time.Duration(t), defaultTimeout))
}

// inspectionsTimeout returns the overall time limit for inspecting servers. It is slightly more
// than the longest serverTimeout, so a single attempt finishes first, provided that go-redis and
// the application's dialer honor the context. Follow-up work, such as trying other shards, may be
// cut short.
func inspectionsTimeout(servers []*transport.Redis, t MasterTimeout) (longest time.Duration) {
	for _, server := range servers {
		longest = max(longest, serverTimeout(server, t))
	}
	return longest + 2*probeTimeout
}

// DialTimeout returns the client's explicitly configured dial timeout, or 0 if there is none. A
// timeout of 5 s is assumed to be the go-redis default unless DialerRetries is 1.
func DialTimeout(client redis.UniversalClient) time.Duration {
	var timeout time.Duration
	var attempts int
	switch c := transport.Unwrap(client).(type) {
	case *redis.Client:
		timeout, attempts = c.Options().DialTimeout, c.Options().DialerRetries
	case *redis.ClusterClient:
		timeout, attempts = c.Options().DialTimeout, c.Options().DialerRetries
	}
	if isGoRedisDefault := timeout == 5*time.Second && attempts != 1; isGoRedisDefault {
		return 0
	}
	return min(max(timeout, 0), maxDialTimeout)
}
