package redlock_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/testnet"
	"github.com/quorumlock/quorumlock/redlock"
)

// Of the masters A, A and B, B is lost: then no quorum is left, however often A grants.
func TestAcquireCountsOneVoteForAServerThatIsGivenTwice(t *testing.T) {
	c := startMasters(t, 2)
	proxies, _ := c.proxied()
	client := newClient(t, clientsOf(t, c.masters[0].Addr(), proxies[0].Addr(), c.masters[1].Addr()))
	l := take(t, client, "lock")
	must(t, l.Extend(bounded(t)))
	c.kill(1)
	mustBeOnly(t, l.Extend(bounded(t)), redlock.ErrNoQuorum)
	must(t, l.Err()) // the old lease is valid
	mustFail(t, client, "another lock", redlock.ErrNoQuorum)
}

// Of the masters A, B and C, the address of B begins to lead to A, and C is lost.
func TestAcquireCountsOneVoteForAServerBehindTwoAddresses(t *testing.T) {
	c := startMasters(t, 3)
	proxies, clients := c.proxied()
	client := newClient(t, clients)
	l := take(t, client, "lock")
	c.awaitAcquire("lock")
	must(t, l.Extend(bounded(t)))

	proxies[1].Redirect(c.masters[0].Addr())
	proxies[2].Redirect(testnet.UnusedAddr(t))
	mustBeOnly(t, l.Extend(bounded(t)), redlock.ErrNoQuorum)
	for range 3 {
		mustFail(t, client, "another lock", redlock.ErrNoQuorum)
	}

	proxies[1].Redirect(c.masters[1].Addr())
	for range 3 {
		other := try(t, bounded(t), client, "another lock")
		must(t, other.Extend(bounded(t)))
		drop(t, other)
	}
	drop(t, l)
}

func TestAcquireCountsServersThatDoNotTellTheirIdentity(t *testing.T) {
	c := startServers(t, 3)
	c.run("ACL SETUSER default -info")
	cycle(t, c.client(redlock.WithQuorum(3)), "lock")
}

// The client asks when it takes a connection from the pool, which is about once a second.
func TestAcquireSeldomAsksForTheIdentityOfAMaster(t *testing.T) {
	c := startServers(t, 1)
	client := c.client()
	asked := func() (n int) {
		t.Helper()
		stats := c.direct[0].InfoMap(bounded(t), "commandstats").Item("Commandstats", "cmdstat_info")
		_, err := fmt.Sscanf(strings.ReplaceAll(stats, ",", " "), "calls=%d", &n)
		must(t, err)
		return n
	}
	c.run("INFO") // or there would be no statistics
	before, start := asked(), time.Now()
	for range 200 {
		drop(t, take(t, client, "lock"))
	}
	if n := asked() - before; n < 2 || n > 10+2*int(time.Since(start).Seconds()) {
		t.Errorf("asked %d times for 200 locks", n)
	}
}

func TestAcquireCountsNoVoteOfAReplicaThatAcceptsWrites(t *testing.T) {
	c := startServers(t, 2)
	c.run("CONFIG SET replica-read-only no", 0)
	c.run("REPLICAOF "+strings.Replace(c.masters[1].Addr(), ":", " ", 1), 0)
	for _, clients := range [][]redis.UniversalClient{c.clients(), resending(c.clients())} {
		mustBeOnly(t, second(newClient(t, clients[:1]).TryAcquire(bounded(t), "lock")), redlock.ErrNoQuorum)
	}
}

// The vote of a master that has just restarted does not count. Here only such a master has the key of another client.
func TestTryAcquireReturnsNoQuorumIfOnlyARestartedMasterIsHeld(t *testing.T) {
	m := newMemoryMasters(5)
	m.fault = on(errRequestLost, 1, 2, 3)
	m.put("lock", "rival", 4)
	for _, master := range m.masters {
		master.Stop()
		master.Start()
	}
	mustFail(t, m.client(t, redlock.WithRejoinDelay(time.Minute)), "lock", redlock.ErrNoQuorum)
}
