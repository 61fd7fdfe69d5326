// Package failover connects to the master of a Sentinel group.
//
// A [Group] is a dialer for an ordinary go-redis client. The failover client of go-redis does not
// suit a lock with short timeouts: it stays with one Sentinel even if that hangs or is cut off with
// the former master, and it expects the name of the first Sentinel in every certificate.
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

// A Group is a master that Sentinels watch. It asks the Sentinels only while it has a connection to
// the master or opens one, so it ends with the go-redis client that uses it.
type Group struct {
	MasterName string
	Sentinels  []string // sorted, so that their order in a URL does not matter
	EmptyHost  bool     // the URL lacks the host of a Sentinel

	// The login of the Sentinels, as the URL has it.
	Username, Password string

	// Login returns the present login for a Sentinel that needs one. If it is nil, that is the
	// login of the URL.
	Login func() (username, password string)

	// Dialer has the timeout and the TLS configuration for the Sentinels and the master. The group
	// chooses the ServerName.
	Dialer dial.Dialer

	mu    sync.Mutex
	users int    // open connections, and calls of Dial
	watch *watch // nil without users
}

// groupMark is in the name of every group, and in no address.
const groupMark = " (Sentinel "

// String returns the name of the master in messages. A failover does not change it. It has the
// address of one Sentinel, because many groups are named mymaster.
func (g *Group) String() string { return g.MasterName + groupMark + g.Sentinels[0] + ")" }

// Apply makes the options of a go-redis client lead to the group's master.
func (g *Group) Apply(o *redis.Options) { o.Addr, o.Dialer = g.String(), g.Dial }

// IsGroup reports whether options come from [Group.Apply]. go-redis marks its own failover client by the address too.
func IsGroup(o *redis.Options) bool { return strings.Contains(o.Addr, groupMark) }

// Dial is a [dial.Func] that ignores the given address. It connects to the master that the Sentinels
// name, and closes that connection as soon as they name another master.
func (g *Group) Dial(ctx context.Context, _, given string) (net.Conn, error) {
	if answer, isQuestion := questions.Load(given); isQuestion {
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
		g.use()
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
		return nil, &Error{text: fmt.Sprintf("the Sentinels name the master %s, but the client cannot connect to it: %v", addr, err), cause: err}
	}
	return conn, nil
}

// DialServer is a [dial.Func] that connects to one Sentinel or replica of the group.
func (g *Group) DialServer(ctx context.Context, _, addr string) (net.Conn, error) {
	return g.connect(ctx, addr, func(tcp *net.TCPConn) net.Conn { return tcp })
}

// A masterConn keeps the methods of a TCP connection, with which go-redis finds out that an idle
// connection was closed.
type masterConn struct {
	*net.TCPConn
	close func() error
}

func (c *masterConn) Close() error { return c.close() }

// timeout bounds a call of Dial, and each question to a Sentinel.
func (g *Group) timeout() time.Duration {
	if g.Dialer.Timeout > 0 {
		return g.Dialer.Timeout
	}
	return dial.DefaultTimeout
}

// use returns the watch, which runs until each call of use has its call of release.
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

// connect opens a connection to one server of the group. wrap gets that connection below TLS.
//
// The certificate must be for the server's own host, or for that of a Sentinel in the URL, because
// by default Sentinels know their master only by its IP address.
func (g *Group) connect(ctx context.Context, addr string, wrap func(*net.TCPConn) net.Conn) (net.Conn, error) {
	conn, err := g.connectAs(ctx, addr, hostOf(addr), wrap)
	if mismatch, ok := errors.AsType[x509.HostnameError](err); ok {
		isCertified := func(sentinel string) bool { return mismatch.Certificate.VerifyHostname(hostOf(sentinel)) == nil }
		if i := slices.IndexFunc(g.Sentinels, isCertified); i >= 0 {
			return g.connectAs(ctx, addr, hostOf(g.Sentinels[i]), wrap)
		}
	}
	return conn, err
}

func (g *Group) connectAs(ctx context.Context, addr, serverName string, wrap func(*net.TCPConn) net.Conn) (net.Conn, error) {
	conn, err := dial.Dialer{}.Dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	conn = wrap(conn.(*net.TCPConn))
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
