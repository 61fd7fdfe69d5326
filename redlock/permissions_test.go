package redlock_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
)

// createNarrowUser creates a user that may use only the key and the counter of "lock", and no channel.
const createNarrowUser = "ACL SETUSER narrow on >secret resetchannels ~lock ~{lock}:fence " +
	"+eval +evalsha +get +set +del +pexpire +time +subscribe +publish"

// clientWithNarrowACL returns a client that authenticates as that user.
func (c *cluster) clientWithNarrowACL(opts ...redlock.Option) *redlock.Client {
	c.run(createNarrowUser)
	var clients []redis.UniversalClient
	for _, addr := range c.addrs() {
		clients = append(clients, open(c.t, redis.Options{Addr: addr, Username: "narrow", Password: "secret"}))
	}
	return newClient(c.t, clients, opts...)
}

// A user without MGET and PTTL must still be able to acquire, extend and release, including the steps that depend
// on the expiry of a key.
func TestLockNeedsNeitherMGETNorPTTL(t *testing.T) {
	c := startServers(t, 1)
	client := c.clientWithNarrowACL()
	left := func(key string) time.Duration { return c.direct[0].PTTL(bounded(t), key).Val() }

	acquireExtendRelease(t, client, "lock")
	// A retention of 0 removes the expiry from the lock's token counter.
	mustRelease(t, mustAcquire(t, client, "lock", redlock.WithFenceRetention(0)))

	// An extension restores the lock's TTL, which is long (two hours), and adds no expiry to the counter.
	const minHold = long / 4
	l := mustAcquire(t, client, "lock", redlock.WithMinHold(minHold))
	c.run("EXPIRE lock 1000") // much less than the TTL, so that the extension shows
	require.NoError(t, l.Extend(bounded(t)))
	assert.GreaterOrEqual(t, left("lock"), long/2, "the extended lease")
	assert.Equal(t, pttlWithoutExpiry, left("{lock}:fence"), "the counter must still have no expiry")

	// The release shortens the TTL to what is left of the minimum hold.
	mustRelease(t, l)
	hold := left("lock")
	assert.GreaterOrEqual(t, hold, minHold/2)
	assert.LessOrEqual(t, hold, minHold)
}

// This user cannot join the wait list or subscribe, so its waiter must find the free lock by polling.
func TestWaiterWithoutTheWaitListGetsAReleasedLock(t *testing.T) {
	c := startServers(t, 1)
	l := mustAcquire(t, c.clientWithNarrowACL(), "lock")
	next := acquireAsync(bounded(t), c.clientWithNarrowACL().Acquire, "lock")
	eventually(t, "the waiter is denied the wait list", func() bool {
		return strings.Contains(fmt.Sprint(c.direct[0].Do(bounded(t), "ACL", "LOG").Val()), "{lock}:wait")
	})

	mustRelease(t, l)

	mustRelease(t, awaitGrant(t, next))
}
