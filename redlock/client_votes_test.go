package redlock_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/testenv/testnet"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestAcquireCountsTheServerOfTheConnectionThatVoted(t *testing.T) {
	forEachKindOfClient(t, func(t *testing.T, c *cluster, open func(redis.Options) redis.UniversalClient) {
		o, move := movingAddress(c)
		moved := open(o)
		must(t, transport.Unwrap(moved).Ping(bounded(t)).Err())
		move()
		mustFailToAcquire(t, newClient(t, list(c.clients()[0], moved)), "lock", redlock.ErrNoQuorum)
	})
}

// Of the masters A, A and B, B is lost: then no quorum is left, however often A grants.
func TestAcquireCountsOneVoteForAServerThatIsGivenTwice(t *testing.T) {
	c := startMasters(t, 2)
	proxies, _ := c.proxied()
	client := newClient(t, clientsOf(t, c.masters[0].Addr(), proxies[0].Addr(), c.masters[1].Addr()))
	l := mustAcquire(t, client, "lock")
	must(t, l.Extend(bounded(t)))
	c.kill(1)
	requireOnlyError(t, l.Extend(bounded(t)), redlock.ErrNoQuorum)
	must(t, l.Err()) // the old lease is valid
	mustFailToAcquire(t, client, "another lock", redlock.ErrNoQuorum)
}

// Of the masters A, B and C, the address of B begins to lead to A, and C is lost.
func TestAcquireCountsOneVoteForAServerBehindTwoAddresses(t *testing.T) {
	c := startMasters(t, 3)
	proxies, clients := c.proxied()
	client := newClient(t, clients)
	l := mustAcquire(t, client, "lock")
	c.awaitAcquire("lock")
	must(t, l.Extend(bounded(t)))

	proxies[1].Redirect(c.masters[0].Addr())
	proxies[2].Redirect(testnet.UnusedAddr(t))
	requireOnlyError(t, l.Extend(bounded(t)), redlock.ErrNoQuorum)
	for range 3 {
		mustFailToAcquire(t, client, "another lock", redlock.ErrNoQuorum)
	}

	proxies[1].Redirect(c.masters[1].Addr())
	for range 3 {
		other := mustTryAcquire(t, bounded(t), client, "another lock")
		must(t, other.Extend(bounded(t)))
		mustRelease(t, other)
	}
	mustRelease(t, l)
}

func TestAcquireCountsServersThatDoNotReportTheirIdentity(t *testing.T) {
	c := startServers(t, 3)
	c.run("ACL SETUSER default -info")
	acquireExtendRelease(t, c.client(redlock.WithQuorum(3)), "lock")
}

// The client sends two INFO when it takes a connection from the pool. It does so at most twice a second:
// when the connection is a second old, and when the worker that has it ends.
func TestAcquireSeldomAsksForTheIdentityOfAMaster(t *testing.T) {
	c := startMasters(t, 1)
	var wire recorder
	client := newClient(t, list(open(t, redis.Options{Addr: c.addrs()[0], ReadTimeout: long, Dialer: wire.dial})))
	ran := func() (n int) { // includes the calls of scripts; 0 on an embedded master, which has no statistics
		fmt.Sscanf(c.direct[0].InfoMap(bounded(t), "commandstats").Item("Commandstats", "cmdstat_info"), "calls=%d", &n)
		return n
	}
	before, start := ran()+1, time.Now() // ran itself sends INFO
	for range 200 {
		mustRelease(t, mustAcquire(t, client, "lock"))
	}
	if n := max(wire.count("info"), ran()-before); n == 0 || n > 9+4*int(time.Since(start).Seconds()) {
		t.Errorf("asked %d times for 200 locks", n)
	}
}

func TestAcquireCountsNoVoteOfAReplicaThatAcceptsWrites(t *testing.T) {
	c := startServers(t, 2)
	c.run("CONFIG SET replica-read-only no", 0)
	c.run("REPLICAOF "+strings.Replace(c.masters[1].Addr(), ":", " ", 1), 0)
	for _, clients := range [][]redis.UniversalClient{c.clients(), resending(c.clients())} {
		requireOnlyError(t, second(newClient(t, clients[:1]).TryAcquire(bounded(t), "lock")), redlock.ErrNoQuorum)
	}
}

// The vote of a master that has just restarted does not count. Here only such a master has the key of another client.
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
