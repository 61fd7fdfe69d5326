//go:build long

package redlock_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/rejoin"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/sentinel"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/redlock"
)

// While each master is down, the quorum needs the one that has restarted before it. A busy machine
// only lengthens the pause. Masters that fail are retried by Acquire, but none may lack its vote.
func TestRollingRestartOfServersRefusesNoLock(t *testing.T) {
	const ttl = 2 * time.Second
	c := startServers(t, 3)
	opts := []redlock.Option{redlock.WithTTL(ttl), redlock.WithMasterTimeout(ttl / 2), redlock.WithTrace(&redlock.Trace{
		Refused: func(_ string, err error) { assert.NotErrorAs(t, err, new(*redlock.RejoinError)) },
	})}
	running := c.connect(opts...)

	for master := range c.masters {
		c.kill(master)
		mustAcquire(t, running, fmt.Sprint("down ", master))
		mustAcquire(t, c.client(opts...), fmt.Sprint("new client ", master))
		c.restart(master)
		pause := time.After(ttl + 3*time.Second)
		mustAcquire(t, c.client(opts...), fmt.Sprint("up ", master))
		<-pause
	}
}

func TestAcquireIsRefusedAfterTheMasterOfASentinelGroupLosesLocks(t *testing.T) {
	masterstest.Need(t, masters.Process)
	// The long DownAfter keeps the Sentinels from starting a failover.
	settings := chaos.Sentinel{DownAfter: time.Minute}
	group, err := sentinel.Start(t.Context(), masterstest.NewPool(t, masters.Process), settings)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, group.Close()) })
	newClient := func() *redlock.Client {
		master := group.NewClient()
		t.Cleanup(func() { master.Close() })
		return unstartedClient(t, list(master))
	}
	master := group.Master.Client()
	masterstest.Do(t, master, "CONFIG", "SET", "maxmemory-policy", "volatile-lru")
	before := newClient()
	mustAcquire(t, before, "evicted")

	masterstest.Do(t, master, "CONFIG", "SET", "maxmemory", "1")
	eventually(t, "the lock is evicted", func() bool { return master.Exists(bounded(t), "evicted").Val() == 0 })
	masterstest.Do(t, master, "CONFIG", "SET", "maxmemory", "0")

	requireDelay(t, before, rejoin.Evicted)
	after := newClient()
	mustAcquire(t, after, "lost") // a new client sees a server with room

	require.NoError(t, group.Master.Kill(bounded(t)))
	require.NoError(t, group.Master.Restart(bounded(t)))

	requireDelay(t, after, rejoin.Restarted)
}
