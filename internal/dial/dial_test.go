package dial_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/dial"
)

// A network has addresses that say how they behave. It counts its open connections.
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

type connection struct {
	net.Conn
	network *network
	addr    string
}

func (c connection) Close() error {
	c.network.open.Add(-1)
	return nil
}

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
			if took := time.Since(began); got.addr != want.addr || !errors.Is(err, want.err) || took != want.took {
				t.Errorf("%s: got %q and %v after %v, want %+v", addrs, got.addr, err, took, want)
			}
			if err == nil {
				conn.Close()
			}
			if time.Sleep(time.Hour); n.open.Load() != 0 {
				t.Errorf("%s: %d connections stay open", addrs, n.open.Load())
			}
		})
	}
}

func TestApplyKeepsTheEmptyHostNote(t *testing.T) {
	o := new(redis.Options)
	dial.NoteEmptyHost(o)
	before := dial.HasDialer(o)
	dial.Dialer{}.Apply(o)
	if before || !dial.HasDialer(o) || !dial.HasEmptyHost(o) {
		t.Errorf("the notes are %q", o.NodeAddress)
	}
}
