package redlock_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/chaos/live/sentinel"
	"github.com/quorumlock/quorumlock/internal/testenv/goredis"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// blockingHook blocks the first script call until the test ends.
type blockingHook struct {
	idleHook
	end  <-chan struct{}
	used atomic.Bool
}

func (h *blockingHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if cmd.Name() == "evalsha" && !h.used.Swap(true) {
			<-h.end
		}
		return next(ctx, cmd)
	}
}

func TestHooksRunAndCannotBlockAMaster(t *testing.T) {
	t.Parallel()
	forEachKindOfClient(t, func(t *testing.T, c *cluster, open func(redis.Options) redis.UniversalClient) {
		master, hook := open(redis.Options{Addr: c.addrs()[0]}), &blockingHook{end: t.Context().Done()}
		master.AddHook(hook)
		mustAcquire(t, newClient(t, list(master), redlock.WithMasterTimeout(200*time.Millisecond)), "lock")
		if !hook.used.Load() {
			t.Error("the hook did not run")
		}
	})
}

// A prefixHook puts "shop:" before each key, and keeps the commands that it has seen.
type prefixHook struct {
	idleHook
	mu   sync.Mutex
	seen map[redis.Cmder]string // with the arguments of that time
}

func (h *prefixHook) add(cmds ...redis.Cmder) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, cmd := range cmds {
		var keys []any
		switch args := cmd.Args(); args[0] {
		case "eval", "evalsha":
			keys = args[3 : 3+args[2].(int)]
		case "get", "pttl":
			keys = args[1:]
		}
		for i, key := range keys {
			keys[i] = "shop:" + key.(string)
		}
		h.seen[cmd] = fmt.Sprint(cmd.Args())
	}
}

func (h *prefixHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error { h.add(cmd); return next(ctx, cmd) }
}
func (h *prefixHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error { h.add(cmds...); return next(ctx, cmds) }
}

func TestHooksMayPrefixKeysAndKeepCommands(t *testing.T) {
	forEachKindOfClient(t, func(t *testing.T, c *cluster, open func(redis.Options) redis.UniversalClient) {
		hook := &prefixHook{seen: map[redis.Cmder]string{}}
		master := open(redis.Options{Addr: c.addrs()[0]})
		master.AddHook(hook)
		client, rival := newClient(t, list(master)), newClient(t, list(master))
		for i, kind := range []redlock.Option{redlock.WithExclusive(), redlock.WithSlots(1), redlock.WithShared()} {
			name := fmt.Sprint("{lock}", i)
			l, err := client.Acquire(bounded(t), name, kind)
			must(t, err)
			must(t, l.Extend(bounded(t)))
			mustEqual(t, "keys with one prefix", c.direct[0].Exists(bounded(t), "shop:"+name).Val(), 1)
			mustFailToAcquire(t, rival, name, redlock.ErrHeld)
			status, err := rival.Status(bounded(t), name)
			must(t, err)
			mustEqual(t, "the holders that Status finds", len(status.Holders), 1)
			mustRelease(t, l)
		}
		for _, key := range c.direct[0].Keys(bounded(t), "*").Val() {
			if !strings.HasPrefix(key, "shop:{lock}") {
				t.Errorf("the master has the key %q", key)
			}
		}
		hook.mu.Lock()
		defer hook.mu.Unlock()
		for cmd, args := range hook.seen {
			mustEqual(t, "a command that the hook has kept", fmt.Sprint(cmd.Args()), args)
			for _, arg := range cmd.Args() {
				if _, ok := arg.(*string); ok {
					t.Fatalf("%s has a pointer as an argument", cmd.Name())
				}
			}
		}
	})
}

func TestHooksMayPrefixTheKeysOfChecksRevocationsAndStrictMode(t *testing.T) {
	for _, strict := range []bool{false, true} {
		c := startServers(t, 1)
		c.run("ACL SETUSER shop on >secret +@all &* ~shop:*")
		master := open(t, redis.Options{Addr: c.addrs()[0], Username: "shop", Password: "secret"})
		master.AddHook(&prefixHook{seen: map[redis.Cmder]string{}})
		client := newClient(t, list(master))
		if strict {
			client = newClient(t, list(master), redlock.WithStrict())
			must(t, client.Initialize(bounded(t), redlock.Initialization{LongestTTL: redlock.MinTTL, First: true}))
		}
		must(t, client.Start(bounded(t)))
		must(t, second(client.Check(bounded(t))))
		mustRelease(t, mustAcquire(t, client, "lock", redlock.WithMinHold(time.Hour)))
		status, err := client.Status(bounded(t), "lock")
		must(t, err)
		mustEqual(t, "the holders that Status finds", len(status.Holders), 1)
		must(t, client.Revoke(bounded(t), status.Holders))
		mustRelease(t, mustAcquire(t, client, "lock"))
	}
}

func TestSubscribeNamesALockWithoutThePrefixOfAHook(t *testing.T) {
	c := startMasters(t, 1)
	client := open(t, redis.Options{Addr: c.addrs()[0]})
	client.AddHook(&prefixHook{seen: map[redis.Cmder]string{}})
	master := transport.NewRedis(client, 1)
	locks, err := redlock.NewOver([]transport.Master{master})
	must(t, err)
	defer locks.Close()
	mustAcquire(t, locks, "lock")
	names := make(chan string, 8)
	master.Subscribe(t.Context(), "channel", func(name string) { names <- name })
	<-names // the subscription has begun
	c.run("PUBLISH channel shop:lock")
	mustEqual(t, "the name", <-names, "lock")
}

func TestHooksSeeEachCommandOnceAsAGoRedisType(t *testing.T) {
	c := startMasters(t, 1)
	hook := &prefixHook{seen: map[redis.Cmder]string{}}
	var wire recorder
	master := open(t, redis.Options{Addr: c.addrs()[0], Dialer: wire.dial})
	master.AddHook(hook)
	client := newClient(t, list(master))
	mustRelease(t, mustAcquire(t, client, "lock"))
	must(t, client.Close())
	hook.mu.Lock()
	defer hook.mu.Unlock()
	counts := map[string]int{}
	for cmd := range hook.seen {
		counts[cmd.Name()]++
		if kind := fmt.Sprintf("%T", cmd); !strings.HasPrefix(kind, "*redis.") || cmd.Name() == "evalsha" && kind != "*redis.Cmd" {
			t.Errorf("%s is a %s", cmd.Name(), kind)
		}
	}
	for _, name := range []string{"eval", "evalsha"} {
		if sent := wire.count(name); sent == 0 || sent != counts[name] {
			t.Errorf("the hook has seen %s %d times, and the client has sent it %d times", name, counts[name], sent)
		}
	}
	if counts["info"] == 0 {
		t.Error("the hook has not seen INFO")
	}
}

// The hooks of a cluster client do not run in the clients of its shards, which the check uses.
func TestCheckLocksUsesThePrefixOfAHookWithEachKindOfClient(t *testing.T) {
	c := startServers(t, 1)
	c.run("ACL SETUSER shop on >secret +@all &* ~shop:{lock}* ~shop:quorumlock:*")
	for kind, open := range goredis.Kinds {
		t.Run(kind, func(t *testing.T) {
			master := open(redis.Options{Addr: c.addrs()[0], OnConnect: func(ctx context.Context, conn *redis.Conn) error {
				return conn.AuthACL(ctx, "shop", "secret").Err()
			}})
			defer transport.Unwrap(master).Close()
			master.AddHook(&prefixHook{seen: map[redis.Cmder]string{}})
			client := newClient(t, list(master))
			health, err := client.CheckLocks(bounded(t), "{lock}")
			must(t, err)
			if found := health.Masters[0].Findings; slices.Contains(codes(found), redlock.FindingUntriedRights) {
				t.Error(found)
			}
			mustMention(t, second(client.CheckLocks(bounded(t), "{other}")), `["shop:{other}"`)
		})
	}
}

func TestCheckFindsTheMarkerBehindAHookWithEachKindOfClient(t *testing.T) {
	for kind, open := range goredis.Kinds {
		t.Run(kind, func(t *testing.T) {
			master := open(redis.Options{Addr: startServers(t, 1).addrs()[0]})
			defer transport.Unwrap(master).Close()
			master.AddHook(&prefixHook{seen: map[redis.Cmder]string{}})
			client := newClient(t, list(master), redlock.WithStrict())
			must(t, client.Initialize(bounded(t), redlock.Initialization{LongestTTL: redlock.MinTTL, First: true}))
			must(t, second(client.Check(bounded(t))))
		})
	}
}

func TestCheckLocksUsesThePrefixOfAHookOnReplicas(t *testing.T) {
	masterstest.Need(t, masters.Process)
	pool := masters.NewPool(masters.Process, t.TempDir())
	defer pool.Close()
	g, err := sentinel.Start(t.Context(), pool, chaos.Sentinel{DownAfter: time.Hour})
	must(t, err)
	defer g.Close()
	allow := func(keys string, servers ...*masters.Master) {
		for _, server := range servers {
			masterstest.Do(t, server.Client(), masterstest.Words("ACL SETUSER shop reset on >secret +@all &* "+keys)...)
		}
	}
	o, err := redlock.ParseURL("redis://" + g.Sentinels[0].Addr() + "?dial_timeout=1m&username=shop&password=secret&master_name=" +
		g.Addresses().Options().MasterName)
	must(t, err)
	master := open(t, *o)
	master.AddHook(&prefixHook{seen: map[redis.Cmder]string{}})
	client := newClient(t, list(master))
	blamedReplicas := func() int {
		health, err := client.CheckLocks(bounded(t), "lock")
		must(t, err)
		return strings.Count(strings.Join(health.Masters[0].Warnings, "\n"), "may not use the keys")
	}

	// The second user may not use the key of the check, so the master cannot show its name.
	for _, keys := range []string{"~shop:*", "~shop:lock ~shop:{lock}*"} {
		allow(keys, g.Master)
		allow(keys, g.Replicas...)
		mustEqual(t, "replicas that lack the rights of "+keys, blamedReplicas(), 0)
		allow("~other:*", g.Replicas[0])
		eventually(t, "CheckLocks blames one replica", func() bool { return blamedReplicas() == 1 })
	}
}
