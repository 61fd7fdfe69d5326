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
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/redlock"
)

// In these tests, the application and the lock client share a connection pool to a host name. When the
// name moves, pooled connections still lead to the former server, and locks must not use them. The
// client tells servers apart by the run_id in INFO. A restart changes the run_id too, but must not be
// mistaken for a move.

// justLookedUp is a time after Start at which the client has just resolved its host name again, as
// it does every 10 s.
const justLookedUp = 10*time.Second + 100*time.Millisecond

// The application reconnects first, so the client finds pooled connections with a run_id that it has
// never seen. It must not mistake them for connections to a former server.
func TestReleaseSucceedsAfterRestartsThatTheApplicationNoticesFirst(t *testing.T) {
	withEachPool(t, func(t testing.TB, m *namedMaster) {
		client := m.startedClient()
		locks := []*redlock.Lock{mustAcquire(t, client, t.Name()+" 1"), mustAcquire(t, client, t.Name()+" 2")}
		time.Sleep(justLookedUp)

		for _, l := range locks { // both restarts happen within one second
			m.restart()
			m.fillPool()

			m.mustReleaseAndKeepThePool(l)
			time.Sleep(time.Millisecond) // until the client has inspected the restarted server
		}
	})
}

// The client cannot dial to see where the name leads, so the release has to use a pooled connection
// with the new run_id.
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

// The client is never started, so it first sees the second server during Check. That server then
// restarts while the client holds a lock on it.
func TestReleaseSucceedsAfterARestartOfAServerThatOnlyCheckHasFollowed(t *testing.T) {
	withEachPool(t, func(t testing.TB, m *namedMaster) {
		client := m.client()
		m.fillPool()
		m.pointToSecondServer()
		health, err := client.Check(t.Context())
		require.NoError(t, err)
		assertHasFinding(t, health.Masters[0], redlock.FindingMoved)

		l := mustAcquire(t, client, t.Name())
		time.Sleep(2 * time.Second) // until the lock has returned its connection

		m.restart()
		m.fillPool()

		mustRelease(t, l)
	})
}

// The pool still has connections to the first server, where the lock is free. Using one of them would
// create a second holder.
func TestClientNeverReturnsToTheFormerServerOfAName(t *testing.T) {
	withEachPool(t, func(t testing.TB, m *namedMaster) {
		client := m.startedClient()
		m.fillPool()
		m.holdOnSecond(t.Name())

		m.pointToSecondServer()
		time.Sleep(justLookedUp)

		for range 6 {
			mustFailToAcquire(t, client, t.Name(), redlock.ErrHeld)
			time.Sleep(1100 * time.Millisecond) // so that the next call takes another connection
		}
	})
}

// The application opened a connection before the host name moved, and the client started afterward.
// That connection leads to a server on which the lock is free.
func TestAcquireRefusesAnUnknownFormerServerWhileLookUpsFail(t *testing.T) {
	withEachPool(t, func(t testing.TB, m *namedMaster) {
		old := m.app.Conn()
		require.NoError(t, old.Ping(t.Context()).Err())
		m.holdOnSecond(t.Name())
		m.pointToSecondServer()
		client := m.startedClient()
		time.Sleep(justLookedUp)
		m.noLookUps.Store(true)
		require.NoError(t, old.Close()) // returns a connection to the former server to the pool

		_, err := client.TryAcquire(t.Context(), t.Name())

		assert.Error(t, err, "two clients hold the lock")
	})
}

func TestAcquireSucceedsAfterAllConnectionsWereReset(t *testing.T) {
	withEachPool(t, func(t testing.TB, m *namedMaster) {
		client := m.startedClient()
		m.fillPool()

		m.breakConnections()

		mustTryAcquire(t, t.Context(), client, t.Name())
	})
}

// The go-redis dialer spends half of its timeout on a silent first address.
func TestCheckGivesGoRedisTimeToDialASecondAddress(t *testing.T) {
	const dialTimeout = 5 * time.Second // the default of go-redis
	addr := startMasters(t, 1).addrs()[0]
	parsed, err := redlock.ParseURL("redis://master.test?dial_timeout=" + dialTimeout.String())
	require.NoError(t, err)
	assert.Nil(t, parsed.Dialer, "ParseURL must leave the dialer to go-redis")
	defaults := redis.Options{Addr: parsed.Addr, MaintNotificationsConfig: parsed.MaintNotificationsConfig}

	dialSlowly := func(ctx context.Context, network, _ string) (net.Conn, error) {
		time.Sleep(dialTimeout / 2)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		conn, err := net.Dial(network, addr)
		return &distantConn{Conn: conn}, err
	}

	tests := map[string]redis.Options{"ParseURL": *parsed, "go-redis defaults": defaults}
	for name, o := range tests {
		t.Run(name, func(t *testing.T) {
			o.Dialer = dialSlowly

			runStartAndCheck(t, o, nil, func(t *testing.T, _ time.Duration, err error) { require.NoError(t, err) })
		})
	}
}

// poolOptions change which connection go-redis lends, when it dials, or how it logs in.
var poolOptions = map[string]func(*redis.Options){
	"defaults": func(*redis.Options) {},
	"FIFO":     func(o *redis.Options) { o.PoolFIFO = true },
	"spares":   func(o *redis.Options) { o.MinIdleConns = 4 },
	"spares in FIFO": func(o *redis.Options) {
		o.MinIdleConns = 4
		o.PoolFIFO = true
		o.PoolSize = 40
	},
	"limited ages": func(o *redis.Options) {
		o.MinIdleConns = 1
		o.ConnMaxLifetime = time.Hour
		o.ConnMaxIdleTime = time.Minute
	},
	"another login": func(o *redis.Options) {
		o.Protocol = 2
		o.DB = 3
		o.MinIdleConns = 2
		o.PoolFIFO = true
		o.CredentialsProvider = func() (string, string) { return "default", "any" }
		o.OnConnect = func(ctx context.Context, conn *redis.Conn) error { return conn.Ping(ctx).Err() }
	},
}

// A namedMaster simulates a master behind a host name, in virtual time.
type namedMaster struct {
	t       testing.TB
	network *virtualNetwork
	addrs   []string
	options redis.Options
	app     *redis.Client // shared by the application and the lock client

	target    atomic.Int32 // the index of the server that new connections reach
	noLookUps atomic.Bool  // the name server is silent
	resets    atomic.Int32 // each increment breaks all existing connections
	restarts  atomic.Int32 // each increment changes the server's run_id
}

// withEachPool runs a test for each of poolOptions. The name leads to the first of two servers.
func withEachPool(t *testing.T, test func(t testing.TB, m *namedMaster)) {
	// Without an append-only file, a new second server would look like a restart of the first.
	addrs := startCluster(t, masters.Process, 2, masters.AOFEverysec).addrs()
	for name, change := range poolOptions {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, network *virtualNetwork) {
				tb := struct{ testing.TB }{t} // hides Deadline, which panics in virtual time
				m := &namedMaster{t: tb, network: network, addrs: addrs}
				m.options = network.options("master.test")
				m.options.Dialer = m.dial
				change(&m.options)
				m.app = open(t, m.options)
				test(m.t, m)
			})
		})
	}
}

// client returns a lock client that uses the application's connection pool.
func (m *namedMaster) client() *redlock.Client {
	return m.network.client(list(m.app), redlock.WithMasterTimeout(time.Second))
}

// startedClient is like client, but also calls Start.
func (m *namedMaster) startedClient() *redlock.Client {
	client := m.client()
	require.NoError(m.t, client.Start(m.t.Context()))
	return client
}

// holdOnSecond lets a rival take a lock on the second server.
func (m *namedMaster) holdOnSecond(name string) {
	o := m.options
	o.Addr, o.Dialer = m.addrs[1], m.network.dial
	mustAcquire(m.t, m.network.client(list(open(m.t, o))), name)
}

// pointToSecondServer changes the DNS record. Existing connections still lead to the first server.
func (m *namedMaster) pointToSecondServer() { m.target.Store(1) }

// restart breaks all connections, and gives the server a new run_id. The server keeps its data.
func (m *namedMaster) restart() {
	m.restarts.Add(1)
	m.breakConnections()
}

// breakConnections makes every write to an existing connection fail.
func (m *namedMaster) breakConnections() { m.resets.Add(1) }

// fillPool uses eight connections at once, and leaves them idle in the application's pool.
func (m *namedMaster) fillPool() {
	for working := 0; working < 8; {
		conn := m.app.Conn()
		if conn.Ping(m.t.Context()).Err() != nil { // from before a restart
			conn.Close()
			continue
		}
		defer conn.Close() // stays in use for now, so that the next iteration gets another connection
		working++
	}
	time.Sleep(time.Millisecond) // until the pool has dialed its spare connections
}

// dial connects to the server that the host name currently points to.
func (m *namedMaster) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	if m.noLookUps.Load() {
		<-ctx.Done()
		return nil, &net.DNSError{Err: "i/o timeout", IsTimeout: true}
	}
	conn, err := m.network.dial(ctx, network, m.addrs[m.target.Load()])
	return namedConn{Conn: conn, master: m, resets: m.resets.Load()}, err
}

// A namedConn is a connection that is subject to its master's resets and restarts.
type namedConn struct {
	net.Conn
	master *namedMaster
	resets int32 // the master's count when the connection was dialed
}

func (c namedConn) Write(data []byte) (int, error) {
	if c.resets != c.master.resets.Load() {
		return 0, &net.OpError{Op: "write", Err: os.NewSyscallError("write", syscall.ECONNRESET)}
	}
	return c.Conn.Write(data)
}

var (
	runIDField  = regexp.MustCompile(`run_id:(\w{4})`)
	uptimeField = regexp.MustCompile(`uptime_in_seconds:(\d+)`)
)

// Read edits INFO replies in place, so that after a restart they show a new run_id and no uptime.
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

// mustReleaseAndKeepThePool checks that a release succeeds, and closes no idle connection of the
// application.
func (m *namedMaster) mustReleaseAndKeepThePool(l *redlock.Lock) {
	m.t.Helper()
	before := m.app.PoolStats().IdleConns
	mustRelease(m.t, l)
	assert.GreaterOrEqual(m.t, m.app.PoolStats().TotalConns, before, "connections in the pool")
}
