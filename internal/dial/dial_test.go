package dial_test

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/dial"
)

// A network is a fake in which the address decides how a dial behaves. Addresses that connect does
// not list answer at once. The network counts its open connections.
type network struct{ open atomic.Int32 }

func (n *network) connect(ctx context.Context, _, addr string) (net.Conn, error) {
	switch addr {
	case "silent":
		<-ctx.Done()
		return nil, ctx.Err()
	case "refusing":
		return nil, syscall.ECONNREFUSED
	case "distant":
		time.Sleep(400 * time.Millisecond)
	case "late":
		time.Sleep(time.Minute)
	}
	n.open.Add(1)
	return connection{network: n, addr: addr}, nil
}

// A connection records the address that was dialed. It can only be closed.
type connection struct {
	net.Conn
	network *network
	addr    string
}

func (c connection) Close() error {
	c.network.open.Add(-1)
	return nil
}

// First tries the next address after a failure or after 250 ms, or sooner if that is necessary to
// try all addresses within the timeout of 1 s.
func TestFirstReachesAnyAddressThatAnswersInTime(t *testing.T) {
	const ms = time.Millisecond
	for addrs, want := range map[string]struct {
		addr string
		err  error
		took time.Duration
	}{
		"near distant":                      {addr: "near"},
		"refusing near":                     {addr: "near"},
		"silent near":                       {addr: "near", took: 250 * ms},
		"silent refusing near":              {addr: "near", took: 250 * ms},
		"distant distant":                   {addr: "distant", took: 400 * ms},
		strings.Repeat("silent ", 9) + "up": {addr: "up", took: 900 * ms},
		"refusing refusing":                 {err: syscall.ECONNREFUSED},
		"silent late":                       {err: context.DeadlineExceeded, took: time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), dial.DefaultTimeout)
			defer cancel()
			var n network
			began := time.Now()

			conn, err := dial.First(ctx, n.connect, "tcp", strings.Fields(addrs)...)

			got, _ := conn.(connection)
			assert.Equal(t, want.addr, got.addr, addrs)
			assert.ErrorIs(t, err, want.err, addrs)
			assert.Equal(t, want.took, time.Since(began), addrs)

			if err == nil {
				conn.Close()
			}
			time.Sleep(time.Hour) // let the slower dials finish
			assert.Zero(t, n.open.Load(), "connections left open after dialing %s", addrs)
		})
	}
}

func TestApplyKeepsTheEmptyHostNote(t *testing.T) {
	o := new(redis.Options)
	dial.NoteEmptyHost(o)
	require.False(t, dial.HasDialer(o), "notes: %q", o.NodeAddress)

	dial.Dialer{}.Apply(o)

	assert.True(t, dial.HasDialer(o), "notes: %q", o.NodeAddress)
	assert.True(t, dial.HasEmptyHost(o), "notes: %q", o.NodeAddress)
}
