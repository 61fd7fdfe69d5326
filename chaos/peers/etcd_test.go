//go:build unix

package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumlock/quorumlock/chaos/peers/internal/locks"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// holdEtcdLock starts a cluster and a lock program that holds a lock in it.
func holdEtcdLock(t *testing.T, ttl time.Duration) (holder *program, addrs []string) {
	kind, err := locks.ByName("etcd")
	require.NoError(t, err)
	addrs = startServers(t, kind)
	holder = startPeers(t, "lock", kind.Name)
	holder.open(t.Name(), ttl, addrs)
	holder.awaitLock()
	return holder, addrs
}

// etcd's library reports a lost session up to a second after its lease has expired. If the program reported a whole lease
// until then, the harness would take that for a renewal, and see two holders.
func TestEtcdLeaseRunsDownUntilItIsRenewed(t *testing.T) {
	t.Parallel()
	holder, _ := holdEtcdLock(t, 15*time.Second) // renewed every 5 s
	last := *holder.do("remaining").Remaining
	change := func() int64 {
		before := last
		last = *holder.do("remaining").Remaining
		return last - before
	}

	testenv.Eventually(t, "the lease runs down", func() bool { return change() < 0 })
	testenv.Eventually(t, "a renewal extends the lease", func() bool { return change() > 0 })
}

// A holder relies on its lease until the library reports a loss. So a cluster that loses a lease must produce two holders.
func TestEtcdHolderReliesOnALeaseThatTheClusterHasLost(t *testing.T) {
	t.Parallel()
	const ttl = time.Hour // so that no renewal tells the holder of the loss
	holder, addrs := holdEtcdLock(t, ttl)
	rival := startPeers(t, "lock", "etcd")
	rival.open(t.Name(), ttl, addrs)
	require.False(t, rival.do("acquire").Granted)
	admin, err := clientv3.New(clientv3.Config{Endpoints: addrs})
	require.NoError(t, err)
	defer admin.Close()
	keys, err := admin.Get(t.Context(), t.Name(), clientv3.WithPrefix())
	require.NoError(t, err)
	require.Len(t, keys.Kvs, 1)

	_, err = admin.Revoke(t.Context(), clientv3.LeaseID(keys.Kvs[0].Lease))
	require.NoError(t, err)

	rival.awaitLock()
	assert.Positive(t, *holder.do("remaining").Remaining)
}
