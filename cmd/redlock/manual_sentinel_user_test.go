//go:build long && unix

package main

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

// These tests use the Sentinel user of one-redis.md with each kind of client.

// sentinelUserLine matches the user's name and ACL rules.
const sentinelUserLine = `locks on >.*`

func TestSentinelUserIsTheSameInEachProcedure(t *testing.T) {
	want := sentinelSection(t).Find(sentinelUserLine)

	added := sentinelSection(t).Section("Adding authentication").FindAll(sentinelUserLine)
	extended := subscribeSection(t).FindAll(sentinelUserLine)

	assert.Equal(t, []string{want}, added, "the steps that add authentication")
	assert.Equal(t, []string{want}, extended, "the step that lets the user subscribe")
}

func TestSentinelUserLetsEachClientFollowAFailover(t *testing.T) {
	t.Parallel()
	g := startGroupWithUser(t, sentinelSection(t).Find(sentinelUserLine))
	g.sentinels[0].requireFailoverChannelsOnly()
	clients := g.connectEachKind()
	g.awaitGoRedisSubscriptions()

	g.failOverLeavingOldMasterWritable()

	g.requireClientsUseNewMaster(clients)
}

func TestLettingTheSentinelUserSubscribeMakesRunningClientsFollowAFailover(t *testing.T) {
	t.Parallel()

	// This user may query the Sentinel, but may not subscribe to its announcements of a failover.
	g := startGroupWithUser(t, "locks on >PASSWORD +sentinel|get-master-addr-by-name "+
		"+sentinel|master +sentinel|replicas +sentinel|sentinels +sentinel|myid")
	s := g.sentinels[0]
	running := g.connectEachKind()
	eventually(t, "the Sentinel refuses the user's subscription", func() bool {
		return strings.Contains(s.do("ACL LOG"), "subscribe")
	})

	// Locking stays available after each command, which the page indents by four spaces.
	for _, command := range subscribeSection(t).FindAll(`(?m)^ {4}[A-Z]+ .+`) {
		s.do(command)

		for _, locks := range running {
			g.assertLockingWorks(locks)
		}
	}

	g.awaitGoRedisSubscriptions()

	g.failOverLeavingOldMasterWritable()

	g.requireClientsUseNewMaster(running)

	// The new permissions survive a restart.
	s.restartSentinel()
	s.requireFailoverChannelsOnly()
}

// subscribeSection returns the step for a user that may not subscribe yet.
func subscribeSection(t *testing.T) testenv.Page {
	t.Helper()
	return sentinelSection(t).Section("Letting the user subscribe")
}

// startGroupWithUser starts a group with one Sentinel, which is enough for SENTINEL FAILOVER.
func startGroupWithUser(t *testing.T, user string) *documentedGroup {
	t.Helper()
	master, config := startReplicatedMaster(t)
	s := newDocumentedServer(t)
	config = regexp.MustCompile(sentinelUserLine).ReplaceAllLiteralString(config, user)
	s.start(config, "--sentinel")
	return &documentedGroup{t: t, master: master, sentinels: []*documentedServer{s}, credentials: "locks:PASSWORD@"}
}

// connectEachKind returns one client of each kind that supports Sentinel, by its constructor's name. It checks
// that each client can acquire a lock.
func (g *documentedGroup) connectEachKind() map[string]*redlock.Client {
	g.t.Helper()
	options := &redis.UniversalOptions{
		MasterName: "mymaster", Addrs: []string{g.sentinels[0].addr},
		Username: "locks", Password: "PASSWORD", SentinelUsername: "locks", SentinelPassword: "PASSWORD",
	}
	clients := map[string]*redlock.Client{"Connect": g.connect()}
	redisClients := map[string]redis.UniversalClient{
		"NewFailoverClient":        redis.NewFailoverClient(options.Failover()),
		"NewFailoverClusterClient": redis.NewFailoverClusterClient(options.Failover()),
		"NewUniversalClient":       redis.NewUniversalClient(options),
	}
	for kind, redisClient := range redisClients {
		locks, err := redlock.New([]redis.UniversalClient{redisClient}, withLongTimeout(time.Minute)...)
		require.NoError(g.t, err)
		g.t.Cleanup(func() {
			locks.Close()
			redisClient.Close()
		})
		g.assertLockingWorks(locks)
		clients[kind] = locks
	}
	return clients
}

// awaitGoRedisSubscriptions waits until the go-redis clients of connectEachKind listen for the Sentinel's
// announcements. Connect's client does not subscribe.
func (g *documentedGroup) awaitGoRedisSubscriptions() {
	g.t.Helper()
	const (
		goRedisClients          = 3
		subscribedToTwoChannels = " sub=2 "
	)
	eventually(g.t, "all go-redis clients have subscribed", func() bool {
		return strings.Count(g.sentinels[0].do("CLIENT LIST"), subscribedToTwoChannels) == goRedisClients
	})
}

// failOverLeavingOldMasterWritable promotes a replica, but prevents the Sentinel from demoting the old master.
// Clients can therefore learn of the failover only from the Sentinel.
func (g *documentedGroup) failOverLeavingOldMasterWritable() {
	t, s := g.t, g.sentinels[0]
	t.Helper()
	g.master.do("CONFIG SET min-replicas-to-write 0")
	g.master.do("ACL SETUSER default -slaveof -replicaof")

	eventually(t, "the Sentinel starts a failover", func() bool {
		return s.admin.Do(bounded(t), "SENTINEL", "FAILOVER", "mymaster").Err() == nil
	})
	eventually(t, "the Sentinel promotes a replica", func() bool {
		return s.do("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster") != hostAndPort(g.master.addr)
	})
	eventually(t, "the new master grants locks", func() bool { return g.run(s).status == 0 })
}

// requireClientsUseNewMaster holds a lock on the new master, and checks that each client finds it held. A client
// that still used the old master would acquire it too.
func (g *documentedGroup) requireClientsUseNewMaster(clients map[string]*redlock.Client) {
	t := g.t
	t.Helper()
	err := g.connect().Do(bounded(t), "job", func(context.Context, *redlock.Lock) error {
		for kind, locks := range clients {
			eventually(t, kind+" finds the lock held", func() bool {
				return errors.Is(g.tryAcquireAndUndo(locks, "job"), redlock.ErrHeld)
			})
		}
		return nil
	})
	require.NoError(t, err)
}

// tryAcquireAndUndo returns the error of one attempt to acquire a lock. It leaves no key on the old master, because
// such a key would make the next attempt find the lock held even if the client had missed the failover.
func (g *documentedGroup) tryAcquireAndUndo(locks *redlock.Client, name string) error {
	l, err := locks.TryAcquire(bounded(g.t), name)
	if err == nil {
		_ = l.Release(bounded(g.t)) // fails if the client has just switched masters
	}
	g.master.do("DEL " + name) // the release may have gone to the new master
	return err
}

// requireFailoverChannelsOnly checks that the user may do what go-redis's subscription does, but may
// not read the messages between Sentinels.
func (s *documentedServer) requireFailoverChannelsOnly() {
	s.t.Helper()
	ctx := bounded(s.t)
	user := redis.NewSentinelClient(&redis.Options{
		Addr:        s.addr,
		Username:    "locks",
		Password:    "PASSWORD",
		ReadTimeout: noTimeout,
	})
	defer user.Close()
	subscribe := func(channels ...string) error {
		subscription := user.Subscribe(ctx, channels...)
		defer subscription.Close()
		_, err := subscription.Receive(ctx)
		return err
	}

	require.NoError(s.t, user.Ping(ctx).Err())
	require.NoError(s.t, subscribe("+switch-master", "+slave-reconf-done"))
	require.ErrorContains(s.t, subscribe("__sentinel__:hello"), "NOPERM")
}
