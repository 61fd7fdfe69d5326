// Package dial connects to a master whose host name may have several IP addresses.
//
// A net.Dialer tries the addresses of one family in turn, and gives each at least 2 s. With the
// short dial timeout of a lock, it never gets past a silent address. A [Dialer] lets its attempts
// overlap instead, as RFC 8305 describes.
package dial

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"strings"
	"time"
)

// DefaultTimeout is the time to connect if the user has chosen none.
const DefaultTimeout = time.Second

// maxHeadStart is how long an attempt runs alone before the next address is tried as well.
const maxHeadStart = 250 * time.Millisecond

// A Func opens a connection. It has the signature of a dialer in the options of go-redis.
type Func = func(ctx context.Context, network, addr string) (net.Conn, error)

// A Dialer opens connections to the first address of a name that answers.
type Dialer struct {
	Timeout time.Duration // for the look-up, TCP and TLS together; no limit unless it is positive

	// TLS returns the configuration for a new connection, which must have a ServerName. The
	// connection has no TLS if the function or its result is nil.
	TLS func() *tls.Config
}

// Dial is a [Func].
func (d Dialer) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if d.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, d.Timeout)
		defer cancel()
	}
	conn, err := connect(ctx, network, addr)
	if err != nil || d.TLS == nil {
		return conn, err
	}
	config := d.TLS()
	if config == nil {
		return conn, nil
	}
	return Encrypt(ctx, conn, config)
}

// Encrypt adds TLS to a connection. It closes the connection if the handshake fails.
func Encrypt(ctx context.Context, conn net.Conn, config *tls.Config) (net.Conn, error) {
	encrypted := tls.Client(conn, config)
	if err := encrypted.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, err
	}
	return encrypted, nil
}

func connect(ctx context.Context, network, addr string) (net.Conn, error) {
	// The dialer of go-redis has the same settings.
	keepAlive := net.KeepAliveConfig{Enable: true, Idle: 30 * time.Second, Interval: 5 * time.Second, Count: 3}
	plain := &net.Dialer{KeepAliveConfig: keepAlive}
	if !HasName(network, addr) {
		return plain.DialContext(ctx, network, addr)
	}
	addrs, err := LookUp(ctx, network, addr)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	return First(ctx, plain.DialContext, network, addrs...)
}

// HasName reports whether an address has a host name, and not an IP address or a path.
func HasName(network, addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	_, notIP := netip.ParseAddr(host)
	return strings.HasPrefix(network, "tcp") && err == nil && host != "" && notIP != nil
}

// LookUp returns the IP addresses of a host name, each with the port. It returns at least one, or
// an error.
func LookUp(ctx context.Context, network, addr string) (addrs []string, err error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	ips, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	if err != nil {
		return nil, err
	}
	for _, ip := range ips {
		if isV4 := ip.IP.To4() != nil; network == "tcp" || isV4 == (network == "tcp4") {
			addrs = append(addrs, net.JoinHostPort(ip.String(), port))
		}
	}
	if addrs == nil {
		return nil, &net.DNSError{Err: "no address for " + network, Name: host, IsNotFound: true}
	}
	return addrs, nil
}

// First returns the first connection that succeeds, and closes the others. It begins with the
// first address, and adds the next one whenever an attempt has failed or has had its head start.
// It returns when ctx ends, even if connect ignores ctx.
func First(ctx context.Context, connect Func, network string, addrs ...string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	headStart := maxHeadStart
	if deadline, ok := ctx.Deadline(); ok { // the last address must get its turn
		headStart = min(headStart, time.Until(deadline)/time.Duration(len(addrs)))
	}
	type result struct {
		conn net.Conn
		err  error
	}
	results := make(chan result)
	attempt := func(addr string) {
		conn, err := connect(ctx, network, addr)
		select {
		case results <- result{conn, err}:
		case <-ctx.Done():
			if err == nil {
				conn.Close()
			}
		}
	}
	var firstErr error
	for started, failed := 0, 0; failed < len(addrs); {
		var next <-chan time.Time
		if started < len(addrs) {
			go attempt(addrs[started])
			started, next = started+1, time.After(headStart)
		}
		select {
		case r := <-results:
			if r.err == nil {
				return r.conn, nil
			}
			failed, firstErr = failed+1, cmp.Or(firstErr, r.err)
		case <-next:
		case <-ctx.Done():
			return nil, &net.OpError{Op: "dial", Net: network, Err: ctx.Err()}
		}
	}
	return nil, firstErr
}

// HandOver returns a dialer that returns an open connection, and then no other. Call discard in the
// end, in case nothing has taken the connection.
func HandOver(conn net.Conn) (connect Func, discard func()) {
	open := make(chan net.Conn, 1)
	open <- conn
	close(open)
	connect = func(context.Context, string, string) (net.Conn, error) {
		if conn, ok := <-open; ok {
			return conn, nil
		}
		return nil, net.ErrClosed
	}
	return connect, func() {
		if conn, ok := <-open; ok {
			conn.Close()
		}
	}
}
