// Package embedded runs in-process Redis masters using miniredis, for machines without
// redis-server. It is an implementation detail of the chaos harness.
//
// Keys, scripts and TTLs behave as in Redis. Pauses and evictions are emulated. There is no
// replication or append-only file, and INFO reports only the run_id, port, role, uptime, persistence
// and evictions.
package embedded

import (
	"bufio"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/dial"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
)

// Kind runs each master as a miniredis instance.
var Kind masters.Kind = kind{}

// KindWithUptime is like [Kind], but newly started masters report the given uptime. A restart
// resets it to zero.
func KindWithUptime(uptime time.Duration) masters.Kind { return kind{uptime} }

type kind struct{ uptime time.Duration }

func (kind) String() string { return "embedded" }

func (kind) Available(context.Context) (string, error) {
	return "embedded masters (miniredis, in this process)", nil
}

func (k kind) Prepare(_ context.Context, _ string, persistence masters.Persistence) (masters.StartFunc, error) {
	return func(ctx context.Context, name string) (*masters.Master, error) {
		return masters.StartOnFreePort(ctx, name, func(addr string, client *redis.Client) (masters.Backend, error) {
			return &backend{addr: addr, client: client, persistence: persistence, uptime: k.uptime}, nil
		})
	}, nil
}

// A backend is a miniredis instance behind a proxy. The proxy listens on the master's address and
// emulates a pause by holding its traffic.
type backend struct {
	addr        string
	client      *redis.Client
	persistence masters.Persistence
	uptime      time.Duration // initial uptime to report on the first start
	runID       string        // regenerated on every start
	clock       wallClock
	redis       *miniredis.Miniredis // retains the data while down; nil if there is none
	front       *proxy.Proxy         // nil while the master is down
	failsWrites atomic.Bool
	policy      atomic.Pointer[string] // the policy of the last eviction, or nil
	evicted     atomic.Int64           // keys evicted since the start
}

func (b *backend) Start(ctx context.Context) error {
	b.runID = rand.Text()
	b.forgetEvictions()
	b.clock.setBootTime(b.uptime)
	if err := b.startRedis(); err != nil {
		return err
	}
	var err error
	if b.front, err = proxy.Listen(b.addr, b.redis.Addr()); err != nil {
		b.redis.Close()
		if dial.IsErrno(err, syscall.EADDRINUSE) {
			err = fmt.Errorf("%w: %w", masters.ErrPortTaken, err)
		}
		return err
	}
	b.uptime = 0
	return masters.AwaitReply(ctx, b.client, b.Ended)
}

// startRedis starts miniredis on a private port, with whatever data it retained.
func (b *backend) startRedis() error {
	if b.redis == nil {
		b.redis = miniredis.NewMiniRedis()
		b.clock.start(b.redis)
	} else {
		// The previous Close canceled the context used by blocking commands.
		b.redis.Ctx, b.redis.CtxCancel = context.WithCancel(context.Background())
	}
	if err := b.redis.StartAddr("127.0.0.1:0"); err != nil {
		return err
	}
	b.redis.Server().SetPreHook(b.hook())
	return nil
}

// hook returns the function that miniredis calls before every command, including those issued by
// scripts.
func (b *backend) hook() server.Hook {
	m, runID := b.redis, b.runID
	_, port, _ := net.SplitHostPort(b.addr) // by which a client tells the shards of a cluster apart
	return func(peer *server.Peer, command string, args ...string) (replied bool) {
		b.clock.beforeCommand(m, peer)
		if b.failsWrites.Load() && slices.Contains(writes, command) {
			peer.WriteError("MISCONF The last snapshot has failed, so writes are refused.")
			return true
		}
		if command != "INFO" {
			return false
		}
		const replication = "# Replication\r\nrole:master\r\n"
		identity := fmt.Sprintf("# Server\r\nredis_mode:standalone\r\nrun_id:%s\r\ntcp_port:%s\r\nuptime_in_seconds:%d\r\n",
			runID, port, b.clock.uptimeSeconds())
		switch strings.ToLower(strings.Join(args, " ")) { // miniredis lacks these sections
		case "":
			peer.WriteBulk(identity + replication + b.dataLossInfo())
		case "stats":
			peer.WriteBulk(b.dataLossInfo())
		case "server":
			peer.WriteBulk(identity)
		case "replication":
			peer.WriteBulk(replication)
		default:
			return false
		}
		return true
	}
}

// dataLossInfo returns the fields of INFO from which a client learns that it may have lost locks.
func (b *backend) dataLossInfo() string {
	appendOnly, policy := 1, "noeviction"
	if b.persistence == masters.NoPersistence {
		appendOnly = 0
	}
	const memory = "used_memory:1000000\r\nmaxmemory:%d\r\nmaxmemory_policy:%s\r\n"
	limit := 0
	if evicting := b.policy.Load(); evicting != nil {
		limit, policy = 1000000, *evicting
	}
	return fmt.Sprintf("# Memory\r\n"+memory+"# Persistence\r\naof_enabled:%d\r\n# Stats\r\nevicted_keys:%d\r\n",
		limit, policy, appendOnly, b.evicted.Load())
}

func (b *backend) forgetEvictions() {
	b.policy.Store(nil)
	b.evicted.Store(0)
}

// writes lists the commands that locks use to modify their keys.
var writes = []string{"SET", "SETNX", "DEL", "PEXPIRE", "EXPIRE", "EVAL", "EVALSHA"}

// FailWrites implements [masters.Master.FailWrites].
func (b *backend) FailWrites(_ context.Context, fail bool) error {
	b.failsWrites.Store(fail)
	return nil
}

func (b *backend) Ended() error { return nil }

// RequireLogin implements [masters.Master.RequireLogin]. miniredis supports passwords but not ACL
// permissions.
func (b *backend) RequireLogin(user, password string) { b.redis.RequireUserAuth(user, password) }

func (b *backend) Kill(context.Context) error {
	if b.front == nil {
		return nil
	}
	err := b.front.Close()
	b.front = nil
	if b.persistence == masters.NoPersistence {
		b.redis.Close()
		b.redis = nil
		return err
	}
	// The Redis script cache does not survive a restart.
	b.redis.Server().Dispatch(server.NewPeer(bufio.NewWriter(io.Discard)), []string{"SCRIPT", "FLUSH"})
	b.redis.Close()
	return err
}

func (b *backend) LosePower(ctx context.Context) (string, error) {
	if b.persistence == masters.AOFEverysec {
		return "", fmt.Errorf("%w lose recent writes: they have no file to truncate", masters.ErrKind)
	}
	return "emulated", b.Kill(ctx)
}

func (b *backend) Pause(context.Context) (string, error) {
	b.front.Hold(proxy.Requests)
	b.front.Hold(proxy.Replies)
	return "emulated: its connections are stalled; ", nil
}

func (b *backend) Resume(context.Context) error {
	b.front.Release(proxy.Requests)
	b.front.Release(proxy.Replies)
	return nil
}

func (b *backend) StepClock(d time.Duration) error {
	b.clock.step(b.redis, d)
	return nil
}

// Evict simply deletes the keys, because miniredis has no memory limit. From then on, the master
// reports that it is full.
func (b *backend) Evict(_ context.Context, policy string, keys []string) (string, error) {
	for _, key := range keys {
		if !b.redis.Exists(key) {
			return "", masters.NoEffect("key %s does not exist", key)
		}
		if strings.HasPrefix(policy, "volatile-") && b.redis.TTL(key) == 0 {
			return "", masters.NoEffect("key %s has no TTL, so %s keeps it", key, policy)
		}
	}
	b.policy.Store(&policy)
	b.evicted.Add(int64(len(keys)))
	for _, key := range keys {
		b.redis.Del(key)
	}
	return "emulated: deleted as if evicted under " + policy + ": " + strings.Join(keys, " and "), nil
}

// Reset swaps in an empty miniredis. The uptime is preserved, so clients do not see a restart.
func (b *backend) Reset(context.Context) error {
	b.redis.Close()
	b.redis = nil
	b.clock.reset()
	b.failsWrites.Store(false)
	b.forgetEvictions()
	if err := b.startRedis(); err != nil {
		return err
	}
	b.front.Redirect(b.redis.Addr())
	return nil
}

func (b *backend) Log() string { return "" }

func (b *backend) Close() error {
	err := b.Kill(context.Background())
	b.redis = nil
	return err
}
