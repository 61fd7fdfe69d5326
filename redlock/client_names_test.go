package redlock_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"regexp"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/redlock"
)

// justLookedUp is a time after Start at which the client has just asked where its name leads.
const justLookedUp = 10*time.Second + 100*time.Millisecond

// poolOptions change which connection go-redis lends, when it dials, or how it logs in.
var poolOptions = map[string]func(*redis.Options){
	"defaults":       func(*redis.Options) {},
	"FIFO":           func(o *redis.Options) { o.PoolFIFO = true },
	"spares":         func(o *redis.Options) { o.MinIdleConns = 4 },
	"spares in FIFO": func(o *redis.Options) { o.MinIdleConns, o.PoolFIFO, o.PoolSize = 4, true, 40 },
	"limited ages": func(o *redis.Options) {
		o.MinIdleConns, o.ConnMaxLifetime, o.ConnMaxIdleTime = 1, time.Hour, time.Minute
	},
	"another login": func(o *redis.Options) {
		o.Protocol, o.DB, o.MinIdleConns, o.PoolFIFO = 2, 3, 2, true
		o.CredentialsProvider = func() (string, string) { return "default", "any" }
		o.OnConnect = func(ctx context.Context, conn *redis.Conn) error { return conn.Ping(ctx).Err() }
	},
}

// A namedMaster is a host name in virtual time, and the go-redis client that an application has for it.
type namedMaster struct {
	t       testing.TB
	network *virtualNetwork
	addrs   []string
	options redis.Options
	app     *redis.Client

	target           atomic.Int32 // the index of the server that new connections reach
	noLookUps        atomic.Bool  // the name server is silent
	resets, restarts atomic.Int32
}

// withEachPool runs a test for each of poolOptions. The name leads to the first of two servers.
func withEachPool(t *testing.T, test func(t testing.TB, m *namedMaster)) {
	addrs := startServers(t, 2).addrs()
	for name, change := range poolOptions {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, network *virtualNetwork) {
				m := &namedMaster{t: struct{ testing.TB }{t}, network: network, addrs: addrs} // hides Deadline, which panics in virtual time
				m.options = network.options("master.test")
				m.options.Dialer = m.dial
				change(&m.options)
				m.app = open(t, m.options)
				test(m.t, m)
			})
		})
	}
}

func (m *namedMaster) client() *redlock.Client {
	return m.network.client(list(m.app), redlock.WithMasterTimeout(time.Second))
}

func (m *namedMaster) startedClient() *redlock.Client {
	client := m.client()
	must(m.t, client.Start(m.t.Context()))
	return client
}

// holdOnSecond lets a rival take a lock on the second server.
func (m *namedMaster) holdOnSecond(name string) {
	o := m.options
	o.Addr, o.Dialer = m.addrs[1], m.network.dial
	mustAcquire(m.t, m.network.client(list(open(m.t, o))), name)
}

// restart ends all connections, and gives the server another run_id. The server keeps its data.
func (m *namedMaster) restart() {
	m.restarts.Add(1)
	m.resets.Add(1)
}

// fillPool lets the application use many connections at once. They are idle afterward.
func (m *namedMaster) fillPool() {
	for working := 0; working < 8; {
		conn := m.app.Conn()
		if conn.Ping(m.t.Context()).Err() != nil { // from before a restart
			conn.Close()
			continue
		}
		defer conn.Close()
		working++
	}
	time.Sleep(time.Millisecond) // until the pool has dialed its spare connections
}

func (m *namedMaster) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	if m.noLookUps.Load() {
		<-ctx.Done()
		return nil, &net.DNSError{Err: "i/o timeout", IsTimeout: true}
	}
	conn, err := m.network.dial(ctx, network, m.addrs[m.target.Load()])
	return namedConn{conn, m, m.resets.Load()}, err
}

type namedConn struct {
	net.Conn
	master *namedMaster
	resets int32 // before it was dialed
}

func (c namedConn) Write(data []byte) (int, error) {
	if c.resets != c.master.resets.Load() {
		return 0, &net.OpError{Op: "write", Err: os.NewSyscallError("write", syscall.ECONNRESET)}
	}
	return c.Conn.Write(data)
}

var runIDField, uptimeField = regexp.MustCompile(`run_id:(\w{4})`), regexp.MustCompile(`uptime_in_seconds:(\d+)`)

// Read makes INFO show the restarts.
func (c namedConn) Read(data []byte) (int, error) {
	n, err := c.Conn.Read(data)
	if restarts := c.master.restarts.Load(); restarts > 0 {
		for _, field := range runIDField.FindAllSubmatch(data[:n], -1) {
			copy(field[1], fmt.Sprint("run", restarts))
		}
		for _, field := range uptimeField.FindAllSubmatch(data[:n], -1) {
			copy(field[1], bytes.Repeat([]byte("0"), len(field[1])))
		}
	}
	return n, err
}

// mustReleaseAndKeepThePool checks that a release succeeds, and closes no idle connection of the application.
func (m *namedMaster) mustReleaseAndKeepThePool(l *redlock.Lock) {
	m.t.Helper()
	before := m.app.PoolStats().IdleConns
	mustRelease(m.t, l)
	if after := m.app.PoolStats().TotalConns; after < before {
		m.t.Errorf("the pool had %d idle connections, and has %d in all", before, after)
	}
}

func TestReleaseSucceedsAfterRestartsThatTheApplicationMeetsFirst(t *testing.T) {
	withEachPool(t, func(t testing.TB, m *namedMaster) {
		client := m.startedClient()
		locks := []*redlock.Lock{mustAcquire(t, client, t.Name()+" 1"), mustAcquire(t, client, t.Name()+" 2")}
		time.Sleep(justLookedUp)
		for _, l := range locks { // within one second
			m.restart()
			m.fillPool()
			m.mustReleaseAndKeepThePool(l)
			time.Sleep(time.Millisecond) // until the client has inspected the new run
		}
	})
}

func TestReleaseSucceedsAfterARestartWhileLookUpsFail(t *testing.T) {
	withEachPool(t, func(t testing.TB, m *namedMaster) {
		l := mustAcquire(t, m.startedClient(), t.Name())
		time.Sleep(justLookedUp + 3*time.Second)
		m.restart()
		m.fillPool()
		m.noLookUps.Store(true)
		m.mustReleaseAndKeepThePool(l)
	})
}

func TestReleaseSucceedsAfterARestartOfAServerThatOnlyCheckHasFollowed(t *testing.T) {
	withEachPool(t, func(t testing.TB, m *namedMaster) {
		client := m.client()
		m.fillPool()
		m.target.Store(1)
		health, err := client.Check(t.Context())
		must(t, err)
		mustHave(t, health.Masters[0], redlock.FindingMoved)
		l := mustAcquire(t, client, t.Name())
		time.Sleep(2 * time.Second) // until the lock has returned its connection
		m.restart()
		m.fillPool()
		mustRelease(t, l)
	})
}

func TestClientNeverReturnsToTheFormerServerOfAName(t *testing.T) {
	withEachPool(t, func(t testing.TB, m *namedMaster) {
		client := m.startedClient()
		m.fillPool()
		m.holdOnSecond(t.Name())
		m.target.Store(1)
		time.Sleep(justLookedUp)
		for range 6 {
			mustFailToAcquire(t, client, t.Name(), redlock.ErrHeld)
			time.Sleep(1100 * time.Millisecond) // so that the next call takes another connection
		}
	})
}

func TestAcquireRefusesAFormerServerThatItHasNotMetWhileLookUpsFail(t *testing.T) {
	withEachPool(t, func(t testing.TB, m *namedMaster) {
		old := m.app.Conn()
		must(t, old.Ping(t.Context()).Err())
		m.holdOnSecond(t.Name())
		m.target.Store(1)
		client := m.startedClient()
		time.Sleep(justLookedUp)
		m.noLookUps.Store(true)
		must(t, old.Close())
		if _, err := client.TryAcquire(t.Context(), t.Name()); err == nil {
			t.Error("two clients have the lock")
		}
	})
}

func TestAcquireSucceedsAfterAllConnectionsWereReset(t *testing.T) {
	withEachPool(t, func(t testing.TB, m *namedMaster) {
		client := m.startedClient()
		m.fillPool()
		m.resets.Add(1)
		mustTryAcquire(t, t.Context(), client, t.Name())
	})
}

// The dialer of go-redis gives a silent first address half of its dial timeout.
func TestCheckLeavesGoRedisTheTimeToReachTheSecondAddressOfAName(t *testing.T) {
	addr := startMasters(t, 1).addrs()[0]
	parsed, err := redlock.ParseURL("redis://master.test?dial_timeout=5s")
	must(t, err)
	mustEqual(t, "ParseURL leaves the dialer to go-redis", parsed.Dialer == nil, true)
	for _, o := range []redis.Options{*parsed, {Addr: parsed.Addr, MaintNotificationsConfig: parsed.MaintNotificationsConfig}} {
		o.Dialer = func(ctx context.Context, network, _ string) (net.Conn, error) {
			if time.Sleep(2500 * time.Millisecond); ctx.Err() != nil {
				return nil, ctx.Err()
			}
			conn, err := net.Dial(network, addr)
			return &distantConn{Conn: conn}, err
		}
		runStartAndCheck(t, o, nil, func(t *testing.T, _ time.Duration, err error) { must(t, err) })
	}
}
