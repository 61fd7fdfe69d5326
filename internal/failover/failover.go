// Package failover connects to the master of a Sentinel group.
//
// A [Group] acts as the dialer for an ordinary go-redis client. The go-redis failover client is
// unsuitable for a lock with short timeouts: it sticks to one Sentinel even if that Sentinel hangs
// or is partitioned along with the former master, and it expects every certificate to match the
// first Sentinel's host name.
package failover

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/dial"
)

// A Group is a master monitored by Sentinels. It polls the Sentinels only while a connection to the
// master is open or being dialed, or during [Group.Survey], so closing the go-redis client that
// uses it also stops the polling.
type Group struct {
	MasterName string
	Sentinels  []string // sorted, so that their order in a URL does not matter

	// Username and Password are the Sentinel credentials from the URL.
	Username, Password string

	// Login returns the current credentials for a Sentinel. It is called only if the URL has
	// Sentinel credentials or the Sentinel has asked for authentication. If Login is nil, Username
	// and Password are used.
	Login func() (username, password string)

	// Dialer supplies the timeout and TLS configuration for both the Sentinels and the master. The
	// Group sets ServerName itself.
	Dialer dial.Dialer

	mu    sync.Mutex
	users int    // number of open connections plus calls in progress
	watch *watch // nil if users is 0
}

// groupMark appears in every group's name but never in an address.
const groupMark = " (Sentinel "

// String returns the name used for the master in messages, which is stable across failovers. It
// includes one Sentinel's address because many groups are named mymaster.
func (g *Group) String() string { return g.MasterName + groupMark + g.Sentinels[0] + ")" }

// Apply configures o to connect to the group's master.
func (g *Group) Apply(o *redis.Options) { o.Addr, o.Dialer = g.String(), g.Dial }

// IsGroup reports whether o was configured by [Group.Apply]. It looks for a marker in the address,
// which is also how go-redis identifies its own failover client.
func IsGroup(o *redis.Options) bool { return strings.Contains(o.Addr, groupMark) }

// Dial is a [dial.Func] that connects to the master reported by the Sentinels rather than to the
// given address. The connection is closed as soon as another master is reported by more Sentinels
// than the current one. If the given address is a probe from [GroupBehind], Dial only identifies
// its group and returns an error.
func (g *Group) Dial(ctx context.Context, _, given string) (net.Conn, error) {
	if answer, isProbe := probes.Load(given); isProbe {
		answer.(func(*Group))(g)
		return nil, errors.ErrUnsupported
	}
	ctx, cancel := context.WithTimeout(ctx, g.timeout())
	defer cancel()
	w := g.use()
	defer g.release()
	addr, term, err := w.master(ctx)
	if err != nil {
		return nil, err
	}
	conn, err := g.connect(ctx, addr, func(tcp *net.TCPConn) net.Conn {
		g.use() // keep polling until the connection is closed
		closeOnce := sync.OnceValue(func() error {
			defer g.release()
			return tcp.Close()
		})
		stop := context.AfterFunc(term, func() { closeOnce() })
		return &masterConn{tcp, func() error {
			stop()
			return closeOnce()
		}}
	})
	if err != nil {
		text := fmt.Sprintf("the Sentinels report the master at %s, but the client cannot connect to it: %s",
			addr, dial.Message(err, addr))
		return nil, &Error{text: text, cause: err}
	}
	return conn, nil
}

// DialServer is a [dial.Func] that connects to a specific Sentinel or replica in the group. Only
// ctx limits how long it takes; g.Dialer.Timeout does not apply.
func (g *Group) DialServer(ctx context.Context, _, addr string) (net.Conn, error) {
	return g.connect(ctx, addr, func(tcp *net.TCPConn) net.Conn { return tcp })
}

// A masterConn is a connection with a custom Close method. It embeds *net.TCPConn because go-redis
// needs that type's methods to detect that an idle connection has been closed.
type masterConn struct {
	*net.TCPConn
	close func() error
}

func (c *masterConn) Close() error { return c.close() }

// timeout returns the time limit for a call to Dial and for each Sentinel query.
func (g *Group) timeout() time.Duration {
	if g.Dialer.Timeout > 0 {
		return g.Dialer.Timeout
	}
	return dial.DefaultTimeout
}

// use returns the group's watch, starting it if necessary. The watch runs until every call to use
// has been matched by a call to release.
func (g *Group) use() *watch {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.users++
	if g.users == 1 {
		g.watch = startWatch(g)
	}
	return g.watch
}

func (g *Group) release() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.users--
	if g.users == 0 {
		g.watch.stop()
		g.watch = nil
	}
}

// connect dials one of the group's servers. It applies wrap to the TCP connection before adding
// TLS.
//
// The certificate must be valid for either the server's own host or the host of a Sentinel in the
// URL. The latter is allowed because, by default, Sentinels know their master only by IP address.
func (g *Group) connect(ctx context.Context, addr string, wrap func(*net.TCPConn) net.Conn) (net.Conn, error) {
	conn, err := g.connectAs(ctx, addr, hostOf(addr), wrap)
	if mismatch, ok := errors.AsType[x509.HostnameError](err); ok {
		isCertified := func(sentinel string) bool {
			return mismatch.Certificate.VerifyHostname(hostOf(sentinel)) == nil
		}
		if i := slices.IndexFunc(g.Sentinels, isCertified); i >= 0 {
			return g.connectAs(ctx, addr, hostOf(g.Sentinels[i]), wrap)
		}
	}
	return conn, err
}

// connectAs is like connect but verifies the certificate against serverName only.
func (g *Group) connectAs(ctx context.Context, addr, serverName string, wrap func(*net.TCPConn) net.Conn) (net.Conn, error) {
	conn, err := dial.Dialer{}.Dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	conn = wrap(conn.(*net.TCPConn)) // the zero Dialer adds no TLS
	var config *tls.Config
	if g.Dialer.TLS != nil {
		config = g.Dialer.TLS().Clone()
	}
	if config == nil {
		return conn, nil
	}
	config.ServerName = serverName
	return dial.Encrypt(ctx, conn, config)
}

func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	return host
}
