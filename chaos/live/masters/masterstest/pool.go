package masterstest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/child"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// Main sets these for the tests of one package.
var (
	pools map[masters.Kind]*masters.Pool
	best  masters.Kind // processes, if this machine has a server
)

// Main runs the tests of a package that calls Take or ExampleURLs, ends their masters, and returns the exit status.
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
	processes, standIns := masters.NewPool(masters.Process, dir), masters.NewPool(embedded.Kind, dir)
	pools = map[masters.Kind]*masters.Pool{masters.Process: processes, embedded.Kind: standIns}
	status = m.Run()
	return status, errors.Join(processes.Close(), standIns.Close(), os.RemoveAll(dir))
}

// ProcessOrEmbedded returns the kind for a test that also works without redis-server.
func ProcessOrEmbedded(t testing.TB) masters.Kind {
	t.Helper()
	test, isTest := t.(*testing.T)
	if !isTest || HasServer(test) { // a benchmark of stand-ins would mislead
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
	lackReported atomic.Bool
)

// HasServer reports whether this machine can run masters that are processes. If it cannot, the caller must use embedded ones. The first
// such test of a package gets a skipped subtest, which shows that the package ran on stand-ins.
func HasServer(t *testing.T) bool {
	t.Helper()
	if serverErr() != nil && !lackReported.Swap(true) {
		t.Run("this package on redis-server", func(t *testing.T) { Need(t, masters.Process) })
	}
	return serverErr() == nil
}

// ExampleURLs returns the URLs of five masters for an example, which cannot be skipped. Without redis-server they are embedded.
func ExampleURLs() []string {
	all, err := pools[best].Take(context.Background(), 5, masters.AOFAlways)
	if err != nil {
		panic(err)
	}
	return URLs(all, "")
}

// Take lends n empty masters to a test, or skips it if the machine cannot run that kind. The test may do anything to them. A later test
// gets only those that had no fault and kept their settings, so only its uptime distinguishes a master from a new one.
func Take(t testing.TB, kind masters.Kind, n int, persistence masters.Persistence) []*masters.Master {
	t.Helper()
	pool := pools[kind]
	if pool == nil {
		t.Fatalf("no pool has %v masters: TestMain must call masterstest.Main", kind)
	}
	if kind != best {
		Need(t, kind)
	}
	all, err := pool.Take(testenv.Bounded(t), n, persistence)
	testenv.NoError(t, err)
	for _, m := range all {
		before, err := settings(testenv.Bounded(t), m) // an embedded master has none, and starts quickly
		t.Cleanup(func() {
			if err != nil || t.Failed() || !reusable(m, before) {
				testenv.NoError(t, m.Close()) // the pool drops a closed master
			}
			testenv.NoError(t, pool.Return([]*masters.Master{m}))
		})
	}
	return all
}

// reusable reports whether a master can serve another test, and clears what the pool's reset leaves.
func reusable(m *masters.Master, settingsBefore string) bool {
	if m.HadFault() {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second) // a slow master is only replaced
	defer cancel()
	if now, err := settings(ctx, m); err != nil || now != settingsBefore || hasOtherClients(ctx, m) {
		return false
	}
	c := m.Client()
	acceptsWrites := c.FlushAll(ctx).Err() == nil // no setting shows CLIENT PAUSE
	return acceptsWrites && errors.Join(c.ConfigResetStat(ctx).Err(), c.ACLLogReset(ctx).Err()) == nil
}

// settings returns a master's configuration, users and replication ID, which changes if it was a replica or had one.
func settings(ctx context.Context, m *masters.Master) (string, error) {
	c := m.Client()
	config, users, info := c.ConfigGet(ctx, "*"), c.ACLList(ctx), c.InfoMap(ctx, "replication")
	return fmt.Sprint(config.Val(), users.Val(), info.Item("Replication", "master_replid")), errors.Join(config.Err(), users.Err(), info.Err())
}

// hasOtherClients reports whether a client has outlived its test. It would connect again, and write into the next test.
func hasOtherClients(ctx context.Context, m *masters.Master) bool {
	connections, err := strconv.Atoi(m.Client().InfoMap(ctx, "clients").Item("Clients", "connected_clients"))
	return err != nil || connections > 1
}
