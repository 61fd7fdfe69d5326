package redlock_test

import (
	"bytes"
	"context"
	"net"
	"regexp"
	"sync"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testnet"
)

// A relay passes connections on to a master. It counts and closes them, which an embedded master cannot.
type relay struct {
	addr string
	open sync.Map // of net.Conn
}

// startRelay starts a relay that asks target for the master of each new connection.
func startRelay(t testing.TB, target func() string) *relay {
	r := new(relay)
	r.addr = testnet.Serve(t, func(conn net.Conn) {
		r.open.Store(conn, nil)
		defer r.open.Delete(conn)
		testnet.RelayTo(target())(conn)
	})
	return r
}

func (r *relay) connections() (n int) {
	for range r.open.Range {
		n++
	}
	return n
}

// disconnect closes the connections as a server does. A proxy would reset them, which gives the client another error.
func (r *relay) disconnect() {
	for conn := range r.open.Range {
		conn.(net.Conn).Close()
	}
}

// A recorder keeps what a client sends on the connections that dial opens.
type recorder struct {
	mu   sync.Mutex
	sent []*bytes.Buffer // by connection
}

func (r *recorder) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	sent := new(bytes.Buffer)
	r.sent = append(r.sent, sent)
	return recordedConn{conn, &r.mu, sent}, nil
}

// count returns how often the client has sent a command.
func (r *recorder) count(command string) (n int) {
	start := regexp.MustCompile(`\*\d+\r\n\$\d+\r\n(?i:` + command + `)\r\n`)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, sent := range r.sent {
		n += len(start.FindAllIndex(sent.Bytes(), -1))
	}
	return n
}

type recordedConn struct {
	net.Conn
	mu   *sync.Mutex
	sent *bytes.Buffer
}

func (c recordedConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	c.sent.Write(p)
	c.mu.Unlock()
	return c.Conn.Write(p)
}
