package diagnosis

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"reflect"
	"runtime"
	"strings"
	"syscall"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/dial"
	"github.com/quorumlock/quorumlock/internal/misconfig"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// findConnError adds a finding that explains why the client cannot connect to a master.
func findConnError(ctx context.Context, m *MasterHealth, client redis.UniversalClient, err error, timeout MasterTimeout) {
	if findSentinel(ctx, m, client, err, timeout) {
		return
	}
	// A cluster client strips the net.OpError by which TurnedAway recognizes a closed connection.
	turnedAway := transport.TurnedAway(err) || errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET)
	cluster, isCluster := transport.Unwrap(client).(*redis.ClusterClient)
	if isCluster && turnedAway && isProtected(ctx, cluster.Options(), timeout) {
		err = misconfig.ErrProtectedMode
	}
	if lacksSelect(err) {
		m.addRenamed(FindingUnreachable, "SELECT", "which is required for any database other than 0", err)
		return
	}
	switch code := classifyConnError(ctx, client, err, timeout); code {
	case FindingExpectsTLS:
		m.addFinding(code, "expects TLS, but this client connects without it: its URL must begin with rediss://")
	case FindingExpectsNoTLS:
		m.addFinding(code, "does not use TLS on this port, but this client does: its URL must begin with redis:// or use a different port")
	case FindingLogin:
		if transport.CauseOf(err) == transport.CauseNoPassword && hasUsername(client) {
			err = fmt.Errorf("requires a password, but this client has only a user name; %s (%w)", misconfig.MissingColon, err)
		}
		m.addFinding(code, "%w", err)
	case FindingNoAnswer:
		m.addFinding(code, "%w", transport.TooLate(timeout.answer()))
	case FindingUnknownHost:
		if isTimeout(err) {
			err = fmt.Errorf("%w; raise dial_timeout in its URL to give the lookup more time", err)
		}
		m.addFinding(code, "%w", err)
	default:
		m.addFinding(code, "%w", err)
	}
}

// classifyConnError returns the finding code that best explains err. Unless client is nil, it may
// open a connection to test for a TLS mismatch.
func classifyConnError(ctx context.Context, client redis.UniversalClient, err error, timeout MasterTimeout) FindingCode {
	var dns *net.DNSError
	var certificate *tls.CertificateVerificationError
	var network *net.OpError
	switch {
	case redis.HasErrorPrefix(err, "NOAUTH"), redis.HasErrorPrefix(err, "WRONGPASS"):
		return FindingLogin
	case redis.HasErrorPrefix(err, "LOADING"):
		return FindingLoading
	case errors.Is(err, misconfig.ErrProtectedMode):
		return FindingUnreachable
	case dial.IsErrno(err, syscall.ECONNREFUSED), errors.Is(err, os.ErrNotExist):
		return FindingRefused
	case errors.As(err, &dns):
		return FindingUnknownHost
	case errors.As(err, &certificate), errors.As(err, &network) && network.Op == tlsAlert:
		return FindingCertificate
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return FindingExpectsNoTLS
	}
	if !transport.IsAnswer(err) && !errors.Is(err, redis.ErrClosed) {
		if code := tlsMismatch(ctx, client, isTimeout(err), timeout); code != "" {
			return code
		}
	}
	if isTimeout(err) {
		return FindingNoAnswer
	}
	return FindingUnreachable
}

func hasUsername(client redis.UniversalClient) bool {
	switch c := transport.Unwrap(client).(type) {
	case *redis.Client:
		return c.Options().Username != ""
	case *redis.ClusterClient:
		return c.Options().Username != ""
	}
	return false
}

// lacksSelect reports whether the server does not know SELECT. Redis 6.2 quotes the command's name
// differently from later versions.
func lacksSelect(err error) bool {
	return redis.HasErrorPrefix(err, "unknown command 'select'") || redis.HasErrorPrefix(err, "unknown command `select`")
}

// isProtected reports whether a cluster's first address is in protected mode. It opens its own
// connection, because go-redis reads the slot map on connections that lack this module's hooks.
func isProtected(ctx context.Context, o *redis.ClusterOptions, timeout MasterTimeout) bool {
	if len(o.Addrs) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, timeout.probe())
	defer cancel()
	p := newProbe(ctx, redis.Options{Addr: o.Addrs[0], TLSConfig: o.TLSConfig}, o.Dialer, timeout)
	defer p.close()
	return errors.Is(withReplyTimeout(p.client, timeout).Ping(ctx).Err(), misconfig.ErrProtectedMode)
}

func isTimeout(err error) bool {
	var network net.Error
	return errors.Is(err, context.DeadlineExceeded) || errors.As(err, &network) && network.Timeout()
}

// hasKnownDialer reports whether the dialer was created by this module or by go-redis, and is
// therefore known to connect directly. The go-redis default can be recognized only by its function
// name; a test fails if that changes.
func hasKnownDialer(o *redis.Options) bool {
	name := runtime.FuncForPC(reflect.ValueOf(o.Dialer).Pointer()).Name()
	isDefault := strings.HasPrefix(name, "github.com/redis/go-redis/") && strings.Contains(name, ".NewDialer.")
	return dial.HasDialer(o) || isDefault
}

// tlsAlert is the Op of the net.OpError that crypto/tls returns when the peer rejects the
// connection.
const tlsAlert = "remote error"

// tlsMismatch returns a finding code if only one side uses TLS. Connection errors do not reveal
// this, so it opens its own connection. It returns "" if both sides agree or the result is
// inconclusive. silent means that the client's own attempt timed out.
func tlsMismatch(ctx context.Context, client redis.UniversalClient, silent bool, timeout MasterTimeout) FindingCode {
	single, ok := client.(*redis.Client)
	if !ok {
		return ""
	}
	o := single.Options()
	if silent && o.TLSConfig == nil {
		return "" // a TLS server would have rejected the client immediately, not timed out
	}
	ctx, cancel := context.WithTimeout(ctx, timeout.probe())
	defer cancel()
	connect := o.Dialer
	if o.TLSConfig != nil {
		if !hasKnownDialer(o) {
			return "" // the dialer handles TLS itself, and Check must not bypass it
		}
		connect = dial.Dialer{}.Dial
	}
	conn, err := connect(ctx, o.Network, o.Addr)
	if err != nil {
		return ""
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()

	if o.TLSConfig != nil {
		answer := make([]byte, 1)
		io.WriteString(conn, "PING\r\n")
		if _, err := conn.Read(answer); err == nil && (answer[0] == '+' || answer[0] == '-') {
			return FindingExpectsNoTLS
		}
		return ""
	}
	var network *net.OpError
	// Skipping verification is safe because no data is sent over this connection.
	err = tls.Client(conn, &tls.Config{InsecureSkipVerify: true}).HandshakeContext(ctx)
	if err == nil || errors.As(err, &network) && network.Op == tlsAlert {
		return FindingExpectsTLS
	}
	return ""
}
