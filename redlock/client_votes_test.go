package redlock_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testnet"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// The client has two addresses, and needs two votes. The second address moves from server A to B,
// but its pooled connection still leads to A. Both votes therefore come from A, and count as one.
func TestAcquireCountsTheServerOfTheConnectionThatVoted(t *testing.T) {
	forEachKindOfClient(t, func(t *testing.T, c *cluster, newRedis redisClientFactory) {
		o, move := movingAddress(c)
		moved := newRedis(o)
		require.NoError(t, transport.Unwrap(moved).Ping(bounded(t)).Err()) // opens the connection to A

		move()

		mustFailToAcquire(t, newClient(t, list(c.clients()[0], moved)), "lock", redlock.ErrNoQuorum)
	})
}

// The client's masters are A, A and B. Once B is down there is no quorum, even though A grants twice.
func TestAcquireCountsOneVoteForAServerThatIsGivenTwice(t *testing.T) {
	c := startMasters(t, 2)
	proxies, _ := c.proxied()
	client := newClient(t, clientsOf(t, c.masters[0].Addr(), proxies[0].Addr(), c.masters[1].Addr()))
	l := mustAcquire(t, client, "lock")
	require.NoError(t, l.Extend(bounded(t)))

	c.kill(1)

	requireOnlyError(t, l.Extend(bounded(t)), redlock.ErrNoQuorum)
	require.NoError(t, l.Err()) // the old lease is valid
	mustFailToAcquire(t, client, "another lock", redlock.ErrNoQuorum)
}

// The client's masters are A, B and C. Then B's address is redirected to A, and C goes down.
func TestAcquireCountsOneVoteForAServerBehindTwoAddresses(t *testing.T) {
	c := startMasters(t, 3)
	proxies, clients := c.proxied()
	client := newClient(t, clients)
	l := mustAcquire(t, client, "lock")
	c.awaitAcquire("lock")
	require.NoError(t, l.Extend(bounded(t)))

	proxies[1].Redirect(c.masters[0].Addr())
	proxies[2].Redirect(testnet.UnusedAddr(t))
	requireOnlyError(t, l.Extend(bounded(t)), redlock.ErrNoQuorum)
	for range 3 {
		mustFailToAcquire(t, client, "another lock", redlock.ErrNoQuorum)
	}

	// With B back, there are two distinct servers again.
	proxies[1].Redirect(c.masters[1].Addr())
	for range 3 {
		other := mustTryAcquire(t, bounded(t), client, "another lock")
		require.NoError(t, other.Extend(bounded(t)))
		mustRelease(t, other)
	}
	mustRelease(t, l)
}

// Without INFO, the client cannot tell the servers apart. The quorum of three shows that it still
// counts each of them.
func TestAcquireCountsServersThatDoNotReportTheirIdentity(t *testing.T) {
	c := startServers(t, 3)
	c.run("ACL SETUSER default -info")

	acquireExtendRelease(t, c.client(redlock.WithQuorum(3)), "lock")
}

// The client sends one INFO command whenever it takes a connection from the pool. That happens at
// most twice a second: when the connection is a second old, and when its worker exits.
func TestAcquireSeldomAsksForTheIdentityOfAMaster(t *testing.T) {
	c := startMasters(t, 1)
	var wire recorder
	client := newClient(t, list(open(t, redis.Options{Addr: c.addrs()[0], ReadTimeout: long, Dialer: wire.dial})))
	// infoCalls returns the server's count of INFO calls, including calls from scripts. It returns
	// 0 for an embedded master, which keeps no statistics.
	infoCalls := func() (n int) {
		stats := c.direct[0].InfoMap(bounded(t), "commandstats").Item("Commandstats", "cmdstat_info")
		fmt.Sscanf(stats, "calls=%d", &n)
		return n
	}
	before := infoCalls() + 1 // infoCalls itself sends INFO
	start := time.Now()

	for range 200 {
		mustRelease(t, mustAcquire(t, client, "lock"))
	}

	const initially = 9 // an allowance for starting up and for the first second
	const perSecond = 2
	calls := max(wire.count("info"), infoCalls()-before)
	limit := initially + perSecond*int(time.Since(start).Seconds())
	assert.Positive(t, calls)
	assert.LessOrEqual(t, calls, limit, "INFO calls for 200 locks")
}

// Server 0 is a replica that accepts writes, and it is the client's only master.
func TestAcquireIgnoresAWritableReplicasVote(t *testing.T) {
	c := startServers(t, 2)
	c.run("CONFIG SET replica-read-only no", 0)
	c.run("REPLICAOF "+strings.Replace(c.masters[1].Addr(), ":", " ", 1), 0)

	tests := map[string]redis.UniversalClient{
		"redis.Client":    c.clients()[0],
		"an unknown type": resendingClient{c.clients()[0]},
	}
	for name, replica := range tests {
		t.Run(name, func(t *testing.T) {
			mustFailToAcquire(t, newClient(t, list(replica)), "lock", redlock.ErrNoQuorum)
		})
	}
}

// A master that has just restarted has no vote, so the rival's key on it must not cause ErrHeld.
func TestTryAcquireReturnsNoQuorumIfOnlyARestartedMasterIsHeld(t *testing.T) {
	m := newMemoryMasters(5)
	m.fault = failOn(errRequestLost, 1, 2, 3)
	m.put("lock", "rival", 4)
	for _, master := range m.masters {
		master.Stop()
		master.Start()
	}

	mustFailToAcquire(t, m.client(t, redlock.WithRejoinDelay(time.Minute)), "lock", redlock.ErrNoQuorum)
}
