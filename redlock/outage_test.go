package redlock_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
)

func TestClientUsesANewConnectionIfAServerHasClosedTheOldOne(t *testing.T) {
	c := startServers(t, 5)
	client := newClient(t, c.warm(c.clients()))
	disconnect := func() {
		t.Helper()
		c.each(func(ctx context.Context, master *redis.Client) error {
			eventually(t, "only the test is connected", func() bool { // a connection that is being made escapes the first time
				must(t, master.Do(ctx, "CLIENT", "KILL", "TYPE", "NORMAL", "SKIPME", "YES").Err())
				list, err := master.ClientList(ctx).Result()
				return err == nil && strings.Count(list, "\n") == 1
			})
			return nil
		})
	}
	disconnect()
	l := try(t, bounded(t), client, "lock")
	c.awaitAcquire("lock")
	disconnect()
	must(t, l.Extend(bounded(t)))
	disconnect()
	drop(t, l)
	c.awaitFree()
}

func TestReleaseReachesMastersThatWereReplicas(t *testing.T) {
	c := startServers(t, 5)
	client := newClient(t, c.warm(c.clients()), redlock.WithMasterTimeout(200*time.Millisecond))
	l := take(t, client, "lock")
	c.awaitAcquire("lock")
	c.run(becomeReplica, 0, 1, 2)
	mustBeOnly(t, l.Extend(bounded(t)), redlock.ErrNoQuorum)
	must(t, l.Err())
	mustBeOnly(t, l.Release(bounded(t)), redlock.ErrNoQuorum)
	c.run("REPLICAOF NO ONE", 0, 1, 2)
	c.awaitFree()
	drop(t, take(t, client, "lock"))
}

func TestExtendAndReleaseNeedNoMemoryOnTheMasters(t *testing.T) {
	c := startServers(t, 5)
	client := newClient(t, c.warm(c.clients()))
	l := take(t, client, "lock")
	c.awaitAcquire("lock")
	c.run("CONFIG SET maxmemory 1")
	must(t, l.Extend(bounded(t)))
	drop(t, l)
	c.awaitFree()
	mustFail(t, client, "lock", redlock.ErrNoQuorum)
	c.awaitFree()
}

func TestExtendAndReleaseKeepAKeyOfAnotherType(t *testing.T) {
	m, l := lockInMemory(t)
	m.clock.Advance(time.Second)
	for i := range m.masters {
		m.masters[i].Store("lock").Do(m.now(), "DEL", "lock")
		m.masters[i].Store("lock").Do(m.now(), "LPUSH", "lock", "theirs")
	}
	mustBeOnly(t, l.Extend(t.Context()), redlock.ErrNoQuorum)
	mustBeOnly(t, l.Release(t.Context()), redlock.ErrNoQuorum)
	for i := range m.masters {
		if n, _, err := m.masters[i].Store("lock").Do(m.now(), "LPUSH", "lock", "more"); n != "2" || err != nil {
			t.Errorf("master %d has a list of %s, %v", i, n, err)
		}
	}
}

func TestClientFailsIfTheRedisClientsAreClosed(t *testing.T) {
	c := startMasters(t, 5)
	clients := c.warm(c.clients())
	client := newClient(t, clients)
	l := take(t, client, "lock")
	c.awaitAcquire("lock")
	for i, master := range clients {
		must(t, master.Close())
		if i == 1 {
			must(t, l.Extend(bounded(t)))
		}
	}
	_, err := client.TryAcquire(bounded(t), "another lock")
	for _, err := range []error{l.Extend(bounded(t)), l.Release(bounded(t)), err} {
		mustBeOnly(t, err, redlock.ErrNoQuorum)
		mustBe(t, err, redis.ErrClosed)
	}
}

func TestReleaseReportsAnExpiredLeaseThoughItIsSentTwice(t *testing.T) {
	c := startMasters(t, 1)
	proxies, clients := c.proxied()
	frozen := clock.NewSkewed(clock.System())
	l := take(t, newClient(t, clients, redlock.WithClock(frozen)), "lock")
	frozen.Step(long)
	c.run("DEL lock")
	proxies[0].LoseReply()
	mustBeOnly(t, l.Release(bounded(t)), redlock.ErrExpired)
}
