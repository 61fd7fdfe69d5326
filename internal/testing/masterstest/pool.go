package masterstest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/servers/child"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// These are set by Main and shared by all tests in a package.
var (
	pools map[masters.Kind]*masters.Pool
	best  masters.Kind // Process if a server is installed, otherwise embedded
)

// Main runs the tests, shuts down their masters and returns the exit status. Packages that use
// [Take] or [ExampleURLs] must call it from TestMain.
func Main(m *testing.M) int {
	status, err := runWithPools(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "masters for the tests:", err)
		return 1
	}
	return status
}

func runWithPools(m *testing.M) (status int, err error) {
	dir, err := child.TempDir()
	if err != nil {
		return 0, err
	}
	best = masters.Process
	if serverErr() != nil {
		best = embedded.Kind
	}
	processes := masters.NewPool(masters.Process, dir)
	inProcess := masters.NewPool(embedded.Kind, dir)
	pools = map[masters.Kind]*masters.Pool{masters.Process: processes, embedded.Kind: inProcess}
	status = m.Run()
	return status, errors.Join(processes.Close(), inProcess.Close(), os.RemoveAll(dir))
}

// ProcessOrEmbedded returns the kind to use in a test that can also run without redis-server.
func ProcessOrEmbedded(t testing.TB) masters.Kind {
	t.Helper()
	test, isTest := t.(*testing.T)
	if !isTest || HasServer(test) { // benchmarking miniredis would be misleading
		return masters.Process
	}
	return embedded.Kind
}

var (
	serverErr = sync.OnceValue(func() error {
		if _, err := testenv.FindRedisServer(); err != nil {
			return err
		}
		_, err := masters.Process.Available(context.Background())
		return err
	})
	skipReported atomic.Bool
)

// HasServer reports whether this machine can run masters as processes. If not, the caller must use
// embedded masters, and the first such test in the package gets a skipped subtest to show that the
// package ran on miniredis.
func HasServer(t *testing.T) bool {
	t.Helper()
	if serverErr() != nil && !skipReported.Swap(true) {
		t.Run("this package on redis-server", func(t *testing.T) { Need(t, masters.Process) })
	}
	return serverErr() == nil
}

// ExampleURLs returns the URLs of five masters for use in an example. Since examples cannot be
// skipped, it falls back to embedded masters if redis-server is unavailable.
func ExampleURLs() []string {
	all, err := pools[best].Take(context.Background(), 5, masters.AOFAlways)
	if err != nil {
		panic(err)
	}
	return URLs(all, "")
}

// Take borrows n empty masters for the duration of the test, or skips the test if this machine
// cannot run the given kind. The test may do anything to them. Masters are reused only if they had
// no faults and their settings are unchanged, so they differ from new ones only in uptime.
func Take(t testing.TB, kind masters.Kind, n int, persistence masters.Persistence) []*masters.Master {
	t.Helper()
	pool := pools[kind]
	if pool == nil {
		t.Fatalf("no pool has %v masters: TestMain must call masterstest.Main", kind)
	}
	if kind != best {
		Need(t, kind)
	}
	all, err := takeOfOneAge(testenv.Bounded(t), pool, n, persistence)
	testenv.NoError(t, err)
	for _, m := range all {
		// This fails for embedded masters, which have no settings but are cheap to replace.
		before, err := settings(testenv.Bounded(t), m)
		t.Cleanup(func() {
			if err != nil || t.Failed() || !reusable(m, before) {
				testenv.NoError(t, m.Close()) // the pool drops a closed master
			}
			testenv.NoError(t, pool.Return([]*masters.Master{m}))
		})
	}
	return all
}

// takeOfOneAge is like [masters.Pool.Take], but replaces old masters that would stand beside young
// ones without an append-only file. A client would conclude that the young ones have restarted.
func takeOfOneAge(ctx context.Context, pool *masters.Pool, n int, p masters.Persistence) ([]*masters.Master, error) {
	const spread = 3 * time.Second // a client allows 5 s, and uptimes are in whole seconds
	for {
		all, err := pool.Take(ctx, n, p)
		if err != nil || p != masters.NoPersistence || n == 1 {
			return all, err
		}
		uptimes := make([]time.Duration, n)
		for i, m := range all {
			if uptimes[i], err = m.Uptime(ctx); err != nil {
				return nil, errors.Join(err, pool.Return(all))
			}
		}
		if slices.Max(uptimes)-slices.Min(uptimes) <= spread {
			return all, nil
		}
		for i, m := range all {
			if uptimes[i] > spread {
				err = errors.Join(err, m.Close()) // the pool drops a closed master
			}
		}
		if err = errors.Join(err, pool.Return(all)); err != nil {
			return nil, err
		}
	}
}

// reusable reports whether m can be used by another test. It also clears state that the pool's
// reset leaves behind.
func reusable(m *masters.Master, settingsBefore string) bool {
	if m.HadFault() {
		return false
	}
	// A short timeout is safe, since a slow master is simply replaced.
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if now, err := settings(ctx, m); err != nil || now != settingsBefore || hasOtherClients(ctx, m) {
		return false
	}
	c := m.Client()
	acceptsWrites := c.FlushAll(ctx).Err() == nil // CLIENT PAUSE does not show up in the settings
	return acceptsWrites && errors.Join(c.ConfigResetStat(ctx).Err(), c.ACLLogReset(ctx).Err()) == nil
}

// settings returns a snapshot of m's configuration, ACL users and replication ID. The ID changes if
// m has been a replica or has had one.
func settings(ctx context.Context, m *masters.Master) (string, error) {
	c := m.Client()
	config := c.ConfigGet(ctx, "*")
	users := c.ACLList(ctx)
	info := c.InfoMap(ctx, "replication")
	snapshot := fmt.Sprint(config.Val(), users.Val(), info.Item("Replication", "master_replid"))
	return snapshot, errors.Join(config.Err(), users.Err(), info.Err())
}

// hasOtherClients reports whether a client has outlived its test. Such a client would reconnect and
// write to the master during the next test.
func hasOtherClients(ctx context.Context, m *masters.Master) bool {
	connections, err := strconv.Atoi(m.Client().InfoMap(ctx, "clients").Item("Clients", "connected_clients"))
	return err != nil || connections > 1
}
