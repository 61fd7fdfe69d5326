package transport

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testing/simredis"
)

const redialTimeout = 500 * time.Millisecond

// A lineCounter counts the lines that go-redis logs about dials of a simulated server, whose errors
// have no address.
type lineCounter struct{ atomic.Int64 }

func (c *lineCounter) Printf(_ context.Context, format string, args ...any) {
	if strings.Contains(fmt.Sprintf(format, args...), "dial tcp: ") {
		c.Add(1)
	}
}

// withLargePool keeps go-redis from backing off, which would end its lines too.
func withLargePool(o *redis.Options) { o.PoolSize, o.DialTimeout = 1000, time.Second }

// acquirer returns a function that requests a new lock from the fixture's master.
func (f *fixture) acquirer() (acquire func(slow bool) error) {
	masters, locks := NewMasters([]Master{f.master}, clock.Runtime()), 0
	return func(slow bool) error {
		locks++
		r := Request{Name: fmt.Sprint("lock", locks), Value: "ours", TTL: time.Minute, Timeout: redialTimeout, Slow: slow}
		return masters.Ask(f.Context(), 0, r).Err
	}
}

func TestRedialKeepsGoRedisFromLoggingEachFailedDial(t *testing.T) {
	tests := map[string]struct {
		fault     simredis.Fault
		wantLines int64
	}{
		"dead": {fault: simredis.Fault{Refuses: true}, wantLines: 1},
		// Two more dials start before the first one times out.
		"partitioned": {fault: simredis.Fault{HoldsRequests: true}, wantLines: 2},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			var lines lineCounter
			redis.SetLogger(&lines)
			defer logging.Enable()
			withFixture(t, withLargePool, func(f *fixture) {
				acquire := f.acquirer()
				require.NoError(f, acquire(false))

				heal := f.link.Break(test.fault)
				for range 100 {
					require.Error(f, acquire(false))
					time.Sleep(100 * time.Millisecond)
				}
				heal()

				assert.NoError(f, acquire(false), "the first request after the master's return")
				assert.Equal(f, test.wantLines, lines.Load())
			})
		})
	}
}

// Without the redial, go-redis would back off after a few failures, and refuse this request.
func TestRedialUsesAMasterAsSoonAsItIsBackFromALongOutage(t *testing.T) {
	withFixture(t, defaultOptions, func(f *fixture) {
		acquire := f.acquirer()
		start := f.server.Stop()
		for range 10 * fixturePoolSize {
			require.ErrorIs(f, acquire(false), syscall.ECONNREFUSED)
		}

		start()

		assert.NoError(f, acquire(false))
	})
}

// At the longest of these round trips, a new connection and its first request need nearly the whole
// timeout.
func TestRedialLeavesTheFirstRequestAfterAnOutageEnoughTime(t *testing.T) {
	for trip := 10 * time.Millisecond; trip <= redialTimeout/5; trip += 10 * time.Millisecond {
		t.Run(trip.String(), func(t *testing.T) {
			withFixture(t, withLargePool, func(f *fixture) {
				f.link.SetTrip(trip)
				acquire := f.acquirer()
				require.NoError(f, acquire(false))
				require.NoError(f, acquire(false)) // needs no handshake, so it shows the round trip
				start := f.server.Stop()
				for range 3 {
					require.Error(f, acquire(false))
				}

				start()

				assert.NoError(f, acquire(false))
			})
		})
	}
}

func TestRedialKnowsADistantMasterFromItsCheck(t *testing.T) {
	withFixture(t, withLargePool, func(f *fixture) {
		f.link.SetTrip(redialTimeout / 5)
		pipe := f.client.Pipeline()
		_, note := f.master.ProbeScript(f.Context(), pipe, "key")
		pipe.Exec(f.Context()) // the script is not cached
		note()
		acquire := f.acquirer()
		start := f.server.Stop()
		require.Error(f, acquire(false))

		start()

		assert.NoError(f, acquire(false))
	})
}

func TestRedialKnowsADistantMasterFromItsRefusal(t *testing.T) {
	withFixture(t, withLargePool, func(f *fixture) {
		f.link.SetTrip(redialTimeout / 5)
		acquire := f.acquirer()
		start := f.server.Stop()
		for range 3 {
			require.Error(f, acquire(false))
		}

		start()

		assert.NoError(f, acquire(false))
	})
}

// A failure of DNS, for example, prevents only new connections.
func TestRedialSparesRequestsThatHaveAConnection(t *testing.T) {
	var dialsFail atomic.Bool
	breakDials := func(o *redis.Options) {
		dial := o.Dialer
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if dialsFail.Load() {
				return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
			}
			return dial(ctx, network, addr)
		}
	}
	withFixture(t, breakDials, func(f *fixture) {
		acquire := f.acquirer()
		require.NoError(f, acquire(false))
		dialsFail.Store(true)
		require.ErrorIs(f, acquire(true), syscall.ECONNREFUSED, "a slow request needs a second connection")

		assert.NoError(f, acquire(false), "on the connection that the worker has kept")
		time.Sleep(2 * keepTime)
		assert.NoError(f, acquire(false), "on an idle connection of the pool")
	})
}

func TestRedialEndsWithTheOutage(t *testing.T) {
	withFixture(t, defaultOptions, func(f *fixture) {
		hook, acquire := new(countingHook), f.acquirer()
		f.client.AddHook(hook)
		start := f.server.Stop()
		require.Error(f, acquire(false))
		start()
		require.NoError(f, acquire(false))
		hook.dials.Store(0)

		require.NoError(f, acquire(true))

		assert.Equal(f, int32(1), hook.dials.Load(), "dials for a second connection")
	})
}

// A dial takes this long if the first address of a host name does not answer.
func TestRedialReachesAMasterWhoseDialNeedsMostOfItsDialTimeout(t *testing.T) {
	withSlowDials := func(o *redis.Options) {
		const dialTime = 2 * handshakeTimeouts * redialTimeout
		dial := o.Dialer
		o.PoolSize, o.DialTimeout = 1000, dialTime+time.Second
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if clock.Runtime().Sleep(ctx, dialTime) != nil {
				return nil, &net.OpError{Op: "dial", Net: network, Err: os.ErrDeadlineExceeded}
			}
			return dial(ctx, network, addr)
		}
	}
	withFixture(t, withSlowDials, func(f *fixture) {
		acquire := f.acquirer()
		acquireFor := func(d time.Duration) (last error) {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
				last = acquire(false)
			}
			return last
		}
		require.NoError(f, acquireFor(20*time.Second))
		f.master.dials.failing.Store(true) // as after a failed dial of the pool
		start := f.server.Stop()
		require.Error(f, acquireFor(20*time.Second))

		start()

		assert.NoError(f, acquireFor(20*time.Second))
	})
}
