package transport

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
)

// newUnreachableClient returns a client whose dials each fail after a millisecond.
func newUnreachableClient(poolSize int) *redis.Client {
	return redis.NewClient(&redis.Options{
		Addr:          "127.0.0.1:1",
		PoolSize:      poolSize,
		MaxRetries:    -1, // disables retries
		DialerRetries: 1,
		Dialer: func(context.Context, string, string) (net.Conn, error) {
			time.Sleep(time.Millisecond)
			return nil, &net.OpError{Op: "dial", Err: errors.New("refused")}
		},
	})
}

func TestFillPoolOpensABoundedNumberOfConnections(t *testing.T) {
	tests := []struct {
		name                           string
		poolSize, requested, busyLanes int
		wantMin, wantMax               int // connections being opened
	}{
		{
			name:      "one for each free lane",
			poolSize:  100,
			requested: 100,
			busyLanes: 3,
			wantMin:   maxLanes - 3,
			wantMax:   maxLanes - 3,
		},
		{name: "no more than requested", poolSize: 100, requested: 2, busyLanes: 1, wantMin: 2, wantMax: 2},
		// A connection that is being dialed counts twice.
		{name: "half of the pool", poolSize: 6, requested: 100, wantMin: 2, wantMax: 3},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client := newUnreachableClient(tt.poolSize)
				defer time.Sleep(time.Minute) // until the pool's goroutines have exited
				defer client.Close()
				r := NewRedis(client, 1)
				// burst calls fillPool many times at once, and returns how many connections are being opened.
				burst := func() int {
					for range 100 {
						r.fillPool(tt.requested, tt.busyLanes, time.Second)
					}
					return int(r.opening.Load())
				}

				first := burst()
				time.Sleep(2 * keepTime) // every dial fails meanwhile
				afterFailure := burst()
				time.Sleep(2 * keepTime)

				assert.GreaterOrEqual(t, first, tt.wantMin)
				assert.LessOrEqual(t, first, tt.wantMax)
				assert.Equal(t, 1, afterFailure, "connections opened after a failure")
			})
		})
	}
}
