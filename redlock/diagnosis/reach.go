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
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// findDisconnection adds the finding for a master to which there is no connection.
func findDisconnection(ctx context.Context, m *MasterHealth, client redis.UniversalClient, err error, timeout MasterTimeout) {
	findEmptyHost(m, client)
	if findSentinel(ctx, m, client, err, timeout) {
		return
	}
	switch code := disconnection(ctx, client, err, timeout); code {
	case FindingExpectsTLS:
		m.addFinding(code, "expects TLS, which this client does not use for it: its URL must begin with rediss://")
	case FindingExpectsNoTLS:
		m.addFinding(code, "does not use TLS on this port, and this client does: its URL must begin with redis://, or have another port")
	case FindingNoAnswer:
		m.addFinding(code, "%w", transport.TooLate(timeout.answer()))
	case FindingUnknownHost:
		if isTimeout(err) {
			err = fmt.Errorf("%w; dial_timeout in its URL can give the look-up more time", err)
		}
		m.addFinding(code, "%w", err)
	default:
		m.addFinding(code, "%w", err)
	}
}

// disconnection returns the reason why there is no connection to a master.
func disconnection(ctx context.Context, client redis.UniversalClient, err error, timeout MasterTimeout) FindingCode {
	var dns *net.DNSError
	var certificate *tls.CertificateVerificationError
	var network *net.OpError
	switch {
	case redis.HasErrorPrefix(err, "NOAUTH"), redis.HasErrorPrefix(err, "WRONGPASS"):
		return FindingLogin
	case redis.HasErrorPrefix(err, "LOADING"):
		return FindingLoading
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

func isTimeout(err error) bool {
	var network net.Error
	return errors.Is(err, context.DeadlineExceeded) || errors.As(err, &network) && network.Timeout()
}

// hasKnownDialer reports whether this module or go-redis has made the dialer, so that it connects directly.
// go-redis leaves no other sign of its default than the function's name. A test fails if that changes.
func hasKnownDialer(o *redis.Options) bool {
	name := runtime.FuncForPC(reflect.ValueOf(o.Dialer).Pointer()).Name()
	return dial.HasDialer(o) || strings.HasPrefix(name, "github.com/redis/go-redis/") && strings.Contains(name, ".NewDialer.")
}

// tlsAlert is the Op of the net.OpError that crypto/tls returns if the other side has refused the connection.
const tlsAlert = "remote error"

// tlsMismatch returns a code if only one side uses TLS. The errors of such connections do not show this, so tlsMismatch makes a
// connection of its own. It returns "" if both sides agree, or if that is not known.
func tlsMismatch(ctx context.Context, client redis.UniversalClient, silent bool, timeout MasterTimeout) FindingCode {
	single, ok := client.(*redis.Client)
	if !ok {
		return ""
	}
	o := single.Options()
	if silent && o.TLSConfig == nil {
		return "" // a server that expects TLS does not time out: it refuses the client at once
	}
	ctx, cancel := context.WithTimeout(ctx, timeout.probe())
	defer cancel()
	connect := o.Dialer
	if o.TLSConfig != nil {
		if !hasKnownDialer(o) {
			return "" // the dialer adds TLS itself, and Check must not go around it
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
	err = tls.Client(conn, &tls.Config{InsecureSkipVerify: true}).HandshakeContext(ctx) // nothing is sent over it
	if err == nil || errors.As(err, &network) && network.Op == tlsAlert {
		return FindingExpectsTLS
	}
	return ""
}
