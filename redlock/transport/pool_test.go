package transport

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
)

func TestFillPoolOpensABoundedNumberOfConnections(t *testing.T) {
	for about, c := range map[string]struct{ poolSize, wanted, busyLanes, least, most int }{
		"one for each free lane": {100, 100, 3, maxLanes - 3, maxLanes - 3},
		"only the wanted ones":   {100, 2, 1, 2, 2},
		"half of the pool":       {6, 100, 0, 2, 3}, // a connection whose dial has begun counts twice
	} {
		t.Run(about, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client := redis.NewClient(&redis.Options{
					Addr: "127.0.0.1:1", PoolSize: c.poolSize, MaxRetries: -1, DialerRetries: 1,
					Dialer: func(context.Context, string, string) (net.Conn, error) {
						time.Sleep(time.Millisecond)
						return nil, &net.OpError{Op: "dial", Err: errors.New("refused")}
					},
				})
				r := NewRedis(client, 1)
				burst := func() int {
					for range 100 {
						r.fillPool(c.wanted, c.busyLanes, time.Second)
					}
					defer time.Sleep(2 * keepTime)
					return int(r.opening.Load())
				}
				if n := burst(); n < c.least || n > c.most {
					t.Errorf("a burst opens %d connections, want %d to %d", n, c.least, c.most)
				}
				if n := burst(); n != 1 {
					t.Errorf("after a failure, a burst opens %d connections", n)
				}
				client.Close()
				time.Sleep(time.Minute) // until the goroutines of the pool have ended
			})
		})
	}
}
