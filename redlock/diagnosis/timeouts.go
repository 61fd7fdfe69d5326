package diagnosis

import (
	"cmp"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/dial"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

const (
	// defaultTimeout is the time for an answer if the user has chosen no master timeout. The one that follows from the TTL would be too short,
	// because it protects a lease, and a check has none.
	defaultTimeout = 2 * time.Second

	// probeTimeout is the least time for the check whether a master does not answer because of TLS.
	probeTimeout = 250 * time.Millisecond
)

// A MasterTimeout is the master timeout that the user has chosen, or 0. All time limits of a check follow from it and the dial timeout.
type MasterTimeout time.Duration

// answer returns how long a master may take for one answer.
func (t MasterTimeout) answer() time.Duration { return cmp.Or(2*time.Duration(t), defaultTimeout) }

// probe returns the time for the check whether only one side uses TLS. A distant master needs more than probeTimeout for a handshake.
func (t MasterTimeout) probe() time.Duration { return max(time.Duration(t), probeTimeout) }

// limited returns a copy of a client that waits t.answer() for each answer, and does not wait again
// after a timeout.
func limited(client *redis.Client, t MasterTimeout) *redis.Client {
	client = transport.WithTimeout(client, t.answer())
	client.Options().MaxRetries = 0 // the copy has its own options
	return client
}

// visitTimeout returns the time to connect to a master, log in and get all answers.
func visitTimeout(server *transport.Redis, t MasterTimeout) time.Duration {
	connecting := DialTimeout(server.Client())
	if o := server.FixedAddress(); o != nil && dial.HasName(o.Network, o.Addr) {
		connecting = o.DialTimeout // even the default of go-redis: a silent first IP address takes half of it
	}
	return max(defaultTimeout, connecting+cmp.Or(4*time.Duration(t), defaultTimeout))
}

// inspectionsTimeout is a little longer than the inspections of these masters need, unless go-redis
// or the application's dialer ignores the context.
func inspectionsTimeout(servers []*transport.Redis, t MasterTimeout) (longest time.Duration) {
	for _, server := range servers {
		longest = max(longest, visitTimeout(server, t))
	}
	return longest + 2*probeTimeout
}

// DialTimeout returns the dial timeout that the user has chosen for a client, or 0.
func DialTimeout(client redis.UniversalClient) time.Duration {
	var timeout time.Duration
	var attempts int
	switch c := transport.Unwrap(client).(type) {
	case *redis.Client:
		timeout, attempts = c.Options().DialTimeout, c.Options().DialerRetries
	case *redis.ClusterClient:
		timeout, attempts = c.Options().DialTimeout, c.Options().DialerRetries
	}
	if defaultOfGoRedis := timeout == 5*time.Second && attempts != 1; defaultOfGoRedis {
		return 0
	}
	return max(timeout, 0)
}
