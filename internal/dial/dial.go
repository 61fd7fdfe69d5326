// Package dial connects to masters whose host names may resolve to several IP addresses.
//
// A [net.Dialer] tries the addresses in one family sequentially and allows each at least 2 seconds.
// With the short dial timeout that a lock needs, it never gets past an unresponsive address. A
// [Dialer] overlaps its attempts instead, as described in RFC 8305.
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

// DefaultTimeout is the dial timeout used when none is configured.
const DefaultTimeout = time.Second

// maxHeadStart is the longest an attempt runs before the next address is tried in parallel.
const maxHeadStart = 250 * time.Millisecond

// A Func opens a connection. Its signature matches the Dialer option in go-redis.
type Func = func(ctx context.Context, network, addr string) (net.Conn, error)

// A Dialer connects to whichever of a host's addresses responds first.
type Dialer struct {
	// Timeout limits the total time for the DNS lookup and the TCP and TLS handshakes. If it is
	// zero or negative, there is no limit.
	Timeout time.Duration

	// TLS returns the configuration for a new connection, with ServerName set. If TLS is nil or
	// returns nil, the connection is not encrypted.
	TLS func() *tls.Config
}

// Dial connects to addr on the named network. It can be used as a [Func].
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

// Encrypt performs a TLS client handshake on conn and returns the encrypted connection. It closes
// conn if the handshake fails.
func Encrypt(ctx context.Context, conn net.Conn, config *tls.Config) (net.Conn, error) {
	encrypted := tls.Client(conn, config)
	if err := encrypted.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, err
	}
	return encrypted, nil
}

// connect opens an unencrypted connection to addr, overlapping the attempts if its host name has
// several addresses.
func connect(ctx context.Context, network, addr string) (net.Conn, error) {
	// Match the settings of the default go-redis dialer.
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

// HasName reports whether addr contains a host name rather than an IP address or a socket path.
func HasName(network, addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	_, parseErr := netip.ParseAddr(host)
	return strings.HasPrefix(network, "tcp") && host != "" && parseErr != nil
}

// LookUp resolves the host name in addr and returns its addresses in ip:port form. If the error is
// nil, there is at least one address.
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

// First dials addrs in order, returns the first connection to succeed, and closes any others. It
// starts the next attempt whenever one fails or uses up its head start. First returns as soon as
// ctx is done, even if connect ignores ctx.
func First(ctx context.Context, connect Func, network string, addrs ...string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	headStart := maxHeadStart
	if deadline, ok := ctx.Deadline(); ok { // leave time to try the last address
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
			failed++
			firstErr = cmp.Or(firstErr, r.err)
		case <-next:
		case <-ctx.Done():
			return nil, &net.OpError{Op: "dial", Net: network, Err: ctx.Err()}
		}
	}
	return nil, firstErr
}

// HandOver returns a dial function that returns conn on the first call and fails thereafter. The
// caller must eventually call discard, which closes conn if it was never used.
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
