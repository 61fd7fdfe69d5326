package redlock_test

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

// A master is unfit if its configuration keeps it from voting.
func TestRunningClientReportsAMasterEachTimeItBecomesUnfit(t *testing.T) {
	t.Parallel()
	c := startServers(t, 1)
	trace, reports := traceUnfitMasters()
	client := newClient(t, clientsOf(t, c.addrs()[0]), trace)
	require.NoError(t, client.Start(bounded(t)))
	acquireExtendRelease(t, client, "lock")

	// The client reports the fault.
	c.run(becomeReplica)
	mustFailToAcquire(t, client, "lock", redlock.ErrNoQuorum)
	eventually(t, "the master is reported", func() bool { return len(reports) > 0 })
	assertFindingCode(t, <-reports, redlock.FindingReplica)

	// It reports nothing once the master is fixed.
	c.run("REPLICAOF NO ONE")
	c.run("CONFIG RESETSTAT")
	eventually(t, "the master is inspected", func() bool {
		acquireExtendRelease(t, client, "lock")
		return wasInspectedSinceReset(t, c.masters[0].Client())
	})
	assert.Empty(t, reports, "further reports")

	// It reports the fault again if it returns.
	c.run(becomeReplica)
	eventually(t, "the master is reported again", func() bool {
		mustFailToAcquire(t, client, "lock", redlock.ErrNoQuorum)
		return len(reports) > 0
	})
}

// wasInspectedSinceReset reports whether a client has inspected the master since CONFIG RESETSTAT.
// An inspection runs CONFIG GET. Before Redis 7, the statistics only count all CONFIG calls
// together.
func wasInspectedSinceReset(t *testing.T, master redis.Cmdable) bool {
	stats := master.Info(bounded(t), "commandstats").Val()
	return strings.Contains(stats, "config|get:") || strings.Contains(stats, "config:calls=3")
}

// Server 0 serves the name onFirstShard. Server 1 is needed only as the second shard of a Redis Cluster.
func TestRunningClientReportsWhyAMasterHasBecomeUnfit(t *testing.T) {
	t.Parallel()
	testenv.RedisServer(t)
	const denySet, denyScripts = "ACL SETUSER default -set", "ACL SETUSER default -@scripting"
	tests := map[string]struct {
		fault              string
		sharded, skipStart bool
		want               redlock.FindingCode
	}{
		"without Start":  {fault: becomeReplica, skipStart: true, want: redlock.FindingReplica},
		"SET denied":     {fault: denySet, want: redlock.FindingMissingRights},
		"scripts denied": {fault: denyScripts, want: redlock.FindingMissingRights},
		"on a shard":     {fault: denyScripts, sharded: true, want: redlock.FindingMissingRights},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			c := startServers(t, 2)
			masters := clientsOf(t, c.addrs()[0])
			if test.sharded {
				masters = c.twoShards(c.masters[0].Addr)
			}
			trace, reports := traceUnfitMasters()
			client := newClient(t, masters, trace)
			if !test.skipStart {
				require.NoError(t, client.Start(bounded(t)))
			}
			acquireExtendRelease(t, client, onFirstShard)

			c.run(test.fault, 0)
			defer c.run("ACL SETUSER default +@all", 0)

			mustFailToAcquire(t, client, onFirstShard, redlock.ErrNoQuorum)
			eventually(t, "the master is reported", func() bool { return len(reports) > 0 })
			assertFindingCode(t, <-reports, test.want)
		})
	}
}

func TestRunningClientReportsAnAddressThatLeadsToAnotherMasterNow(t *testing.T) {
	c := startMasters(t, 3)
	var target atomic.Int32
	target.Store(2)
	third := startRelay(t, func() string { return c.addrs()[target.Load()] })
	trace, reports := traceUnfitMasters()
	client, err := connect(t, append(c.urls("")[:2], "redis://"+third.addr), trace)
	require.NoError(t, err)
	defer client.Close()

	target.Store(0) // the first and the third address now lead to the same server
	third.disconnect()
	eventually(t, "the master is reported", func() bool {
		acquireExtendRelease(t, client, "lock")
		return len(reports) > 0
	})

	assertFindingCode(t, <-reports, redlock.FindingSameServer)
}

// When credentials are rotated from "blue" to "green", pooled connections stay authenticated as
// "blue". That user has lost permissions, so the last call of each subtest needs a new connection.
func TestClientReplacesTheConnectionsOfARetiredUser(t *testing.T) {
	testenv.RedisServer(t)
	// setUp returns a client whose new connections authenticate as user, initially "blue".
	setUp := func(t *testing.T) (c *cluster, client *redlock.Client, user *atomic.Value) {
		c = startServers(t, 1)
		c.run("ACL SETUSER blue on >secret ~* &* +@all")
		c.run("ACL SETUSER green on >secret ~* &* +@all")
		user = new(atomic.Value)
		user.Store("blue")
		master := open(t, redis.Options{Addr: c.addrs()[0], CredentialsProvider: func() (string, string) {
			return user.Load().(string), "secret"
		}})
		return c, newClient(t, list(master)), user
	}

	t.Run("before Start", func(t *testing.T) {
		c, client, user := setUp(t)
		c.run("ACL SETUSER blue -@scripting")
		requireFinding(t, client.Start(bounded(t)), redlock.ErrUnfit, redlock.FindingMissingRights)

		user.Store("green")

		require.NoError(t, client.Start(bounded(t)))
	})

	t.Run("while holding a lock", func(t *testing.T) {
		c, client, user := setUp(t)
		l := mustAcquire(t, client, "lock")

		user.Store("green")
		c.run("ACL SETUSER blue reset")

		mustRelease(t, l)
	})
}

// Status also reads keys that this user's ACL denies, which must not be mistaken for rotated
// credentials.
func TestClientWithACredentialsProviderKeepsItsConnectionIfAnExtraKeyIsDenied(t *testing.T) {
	c := startServers(t, 1)
	c.run("ACL SETUSER narrow on >secret ~lock ~{lock}:fence ~{lock}:wait &* +@all")
	var logins atomic.Int32
	master := open(t, redis.Options{Addr: c.addrs()[0], CredentialsProvider: func() (string, string) {
		logins.Add(1)
		return "narrow", "secret"
	}})
	client := newClient(t, []redis.UniversalClient{master})

	const calls = 20
	for range calls {
		_, err := client.Status(bounded(t), "lock")
		require.NoError(t, err)
	}

	assert.Less(t, logins.Load(), int32(calls), "every call opened a new connection")
}
