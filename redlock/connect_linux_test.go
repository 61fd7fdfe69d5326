package redlock_test

import (
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
)

// ignoreConnections makes an address drop connection attempts, as a firewall would. It fills a
// listener's backlog, after which Linux ignores further attempts.
func ignoreConnections(t *testing.T, addr netip.AddrPort) {
	t.Helper()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	require.NoError(t, err)
	t.Cleanup(func() { syscall.Close(fd) })
	require.NoError(t, syscall.Bind(fd, &syscall.SockaddrInet4{Addr: addr.Addr().As4(), Port: int(addr.Port())}))
	require.NoError(t, syscall.Listen(fd, 0))

	// The backlog has room for at least one connection, so the first dial must not time out.
	for timeout := long; ; timeout = 200 * time.Millisecond {
		conn, err := net.DialTimeout("tcp", addr.String(), timeout)
		if os.IsTimeout(err) {
			return
		}
		require.NoError(t, err)
		t.Cleanup(func() { conn.Close() })
	}
}

// Connect raises the dial timeout to the master timeout, which is an hour here. A net.Dialer would spend
// half of that hour on the silent address.
func TestConnectGetsPastASilentAddressOfAName(t *testing.T) {
	t.Parallel()
	const silentIP = "127.0.0.2"
	master := startMasters(t, 1).addrs()[0]
	addr := serveName(t, noTLS, record{ip: silentIP}, record{ip: "127.0.0.3", master: master})
	_, port, _ := net.SplitHostPort(addr)
	ignoreConnections(t, netip.MustParseAddrPort(net.JoinHostPort(silentIP, port)))

	client, err := connect(t, []string{"redis://" + addr}, redlock.WithMasterTimeout(time.Hour))

	require.NoError(t, err)
	acquireExtendRelease(t, client, "lock")
}
