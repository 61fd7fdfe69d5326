package bench

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/server/v3/embed"

	"github.com/quorumlock/quorumlock/internal/await"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// The benchmark counts pairs of an acquisition and a release for each contender, which is a lock
// library with its settings. A contender whose releases fail quickly must not look fast.

func TestFailedReleaseOnRedisDoesNotCount(t *testing.T) {
	testenv.RedisServer(t)
	servers, err := newClosers(t).startFleet(t.Context(), masters.NoPersistence)
	require.NoError(t, err)
	sendToAll := func(command ...any) error {
		return await.Each(servers, func(m *masters.Master) error {
			return m.Client().Do(t.Context(), command...).Err()
		})
	}
	faults := []struct {
		name    string
		command []any // makes the next release fail
	}{
		{name: "key lost", command: []any{"FLUSHALL"}},
		{name: "scripts refused", command: []any{"ACL", "SETUSER", "default", "-@scripting"}},
	}

	for _, c := range contenders() {
		if c == onEtcd {
			continue // see TestFailedReleaseOnEtcdDoesNotCount
		}
		for _, fault := range faults {
			t.Run(c.name+"/"+fault.name, func(t *testing.T) {
				require.NoError(t, sendToAll("ACL", "SETUSER", "default", "+@all")) // undoes "scripts refused"
				client, err := c.connect(newClosers(t), endpoints{masters: servers.addrs()})
				require.NoError(t, err)

				assertPairNotCounted(t, client, func() error { return sendToAll(fault.command...) })
			})
		}
	}
}

func TestFailedReleaseOnEtcdDoesNotCount(t *testing.T) {
	anyPort := []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	config := embed.NewConfig()
	config.Dir, config.LogLevel = t.TempDir(), "fatal"
	config.ListenClientUrls, config.ListenPeerUrls = anyPort, anyPort
	config.EnableGRPCGateway = false
	server, err := embed.StartEtcd(config)
	require.NoError(t, err)
	defer server.Close()

	var connection closers
	client, err := onEtcd.connect(&connection, endpoints{etcd: server.Clients[0].Addr().String()})
	require.NoError(t, err)

	// Closing the client's connection makes its release fail.
	assertPairNotCounted(t, client, connection.close)
}

// Each section is a table of the benchmark, and each condition is a column with its own workload.
func TestFailedReleaseFailsEveryLoadWithinCapacity(t *testing.T) {
	for _, s := range sections {
		for _, c := range s.conditions {
			if c.load.exceeds {
				continue
			}
			clients := slices.Repeat([]locker{neverReleases}, c.load.clients)

			_, err := c.load.run(t.Context(), clients, time.Millisecond)

			assert.ErrorIs(t, err, errRelease, "%s: %s", s.title, c.name)
		}
	}
}

func TestFailedReleaseFailsAnOverloadThatIsMeasuringTheCapacity(t *testing.T) {
	_, err := overload(1).run(t.Context(), []locker{neverReleases}, time.Millisecond)

	assert.ErrorIs(t, err, errRelease)
}

// Beyond a client's capacity, calls are expected to fail, so they lower the rate instead of stopping the benchmark.
func TestFailedReleaseDoesNotCountBeyondCapacity(t *testing.T) {
	for name, l := range map[string]load{"burst": burst(100), "overload": overload(1)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// Only the excess calls have a deadline, so the overload can first measure the capacity.
			client := func(ctx context.Context, name string) (func() error, error) {
				if _, isExcess := ctx.Deadline(); isExcess {
					return neverReleases(ctx, name)
				}
				time.Sleep(100 * time.Millisecond) // keeps the capacity, and so the load, low
				return func() error { return nil }, nil
			}

			perSecond, err := l.run(t.Context(), []locker{client}, time.Millisecond)

			require.NoError(t, err)
			assert.Equal(t, []float64{0}, perSecond)
		})
	}
}

// A job is the loop that each process of "peers contend" runs.
func TestFailedReleaseDoesNotCountInContend(t *testing.T) {
	j := job{End: time.Now().Add(time.Minute)} // the first release fails long before then

	got, err := j.run(t.Context(), neverReleases)

	require.ErrorIs(t, err, errRelease)
	assert.Zero(t, got.Grants)
}

var errRelease = errors.New("the release failed")

// neverReleases is a locker that grants every lock and fails every release.
func neverReleases(context.Context, string) (func() error, error) {
	return func() error { return errRelease }, nil
}

// assertPairNotCounted injects a fault while client holds a lock. It checks that the measurement
// fails, and does not count that pair of acquisition and release.
func assertPairNotCounted(t *testing.T, client locker, fault func() error) {
	t.Helper()
	ctx := testenv.Bounded(t)
	const clients, callers = 1, 1
	require.NoError(t, warmUp(ctx, []locker{client}, callers))
	release, err := client(ctx, newName())
	require.NoError(t, err)
	require.NoError(t, fault())

	// The loop gets the lock that is already held. With a duration of 0, it releases it exactly once.
	holder := func(context.Context, string) (func() error, error) { return release, nil }
	perSecond, err := tightLoop(clients, callers).run(ctx, []locker{holder}, 0)

	assert.Error(t, err, "the release must fail")
	assert.Zero(t, perSecond[0], "pairs per second")
}

// newClosers returns closers that run after the test.
func newClosers(t *testing.T) *closers {
	c := new(closers)
	t.Cleanup(func() { require.NoError(t, c.close()) })
	return c
}
