package redlock_test

import (
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"time"
)

// ignoreConnections makes an address ignore new connections, as behind a firewall. Linux does so for a listener whose queue is full.
func ignoreConnections(t *testing.T, addr netip.AddrPort) {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	must(t, err)
	t.Cleanup(func() { syscall.Close(fd) })
	must(t, syscall.Bind(fd, &syscall.SockaddrInet4{Addr: addr.Addr().As4(), Port: int(addr.Port())}))
	must(t, syscall.Listen(fd, 0))
	for timeout := long; ; timeout = 200 * time.Millisecond { // the queue has room for at least one
		conn, err := net.DialTimeout("tcp", addr.String(), timeout)
		if os.IsTimeout(err) {
			return
		}
		must(t, err)
		t.Cleanup(func() { conn.Close() })
	}
}

// The dial timeout is an hour, of which a net.Dialer would give the silent address one half.
func TestConnectGetsPastASilentAddressOfAName(t *testing.T) {
	t.Parallel()
	addr := serveName(t, nil, record{"127.0.0.2", ""}, record{"127.0.0.3", startMasters(t, 1).addrs()[0]})
	_, port, _ := net.SplitHostPort(addr)
	ignoreConnections(t, netip.MustParseAddrPort("127.0.0.2:"+port))
	client, err := connect(t, []string{"redis://" + addr})
	must(t, err)
	acquireExtendRelease(t, client, "lock")
}
