//go:build unix && outside

package compat

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// testHoldLockTogether lets both versions hold a lock together. kind is the client flag that allows two
// holders: -two-slots or -shared. Then they compete with exclusive holders while a master restarts.
func testHoldLockTogether(t *testing.T, old, current version, kind string) {
	all := startMasters(t, masters.AOFAlways)
	both := []*client{old.start(t, kind), current.start(t, kind)}

	// Neither version waits for the other.
	for _, c := range both {
		c.mustDo(t, "acquire")
	}
	for _, c := range both {
		c.mustDo(t, "extend")
		c.mustDo(t, "release")
	}

	// Each version runs two clients of this kind, and an exclusive one.
	const ttl = "-ttl=1s"
	var f fleet
	defer f.stop()
	for _, v := range []version{old, current} {
		f.add(v.start(t, ttl, kind))
		f.add(v.start(t, ttl, kind))
		f.add(v.start(t, ttl))
	}
	f.awaitGrants(t)

	require.NoError(t, all[0].Kill(t.Context()))
	f.awaitGrants(t)
	require.NoError(t, all[0].Restart(t.Context()))
	f.awaitGrants(t)

	f.stop()
	f.requireSafe(t)
}

// testWaitersShareOneQueue lets clients queue up behind a holder. They must enter one queue, and each
// must get the lock.
func testWaitersShareOneQueue(t *testing.T, first version, waiters ...version) {
	all := startMasters(t, masters.NoPersistence)
	holder, granted := first.start(t), make(chan *client, len(waiters))
	last := holder.mustDo(t, "acquire")

	// Start the waiters one by one. Each must add its ticket to the same key, on every master.
	for i, v := range waiters {
		c := v.start(t, "-retry=1h")
		go func() {
			c.do("acquire")
			granted <- c
		}()
		for _, m := range all {
			testenv.Eventually(t, v.name+" enters the queue", func() bool {
				tickets := m.Client().Get(t.Context(), transport.WaitersKey(lockName)).Val()
				return strings.Count(tickets, " ") == i+1 // each ticket ends in a space
			})
		}
	}

	// The waiters retry only once an hour, so each release must wake one of them.
	for range waiters {
		holder.mustDo(t, "release")
		testenv.Eventually(t, "a waiter gets the lock", func() bool { return len(granted) > 0 })
		holder = <-granted

		token := holder.mustDo(t, "check")
		assert.Greater(t, token, last, "token of %s", holder.name)
		last = token
	}
}

// testWriterWaitsForSharedEntry lets two readers of one client share an entry in the masters' list of
// readers. A writer of the other version must wait for the last of them.
func testWriterWaitsForSharedEntry(t *testing.T, reading, writing version) {
	startMasters(t, masters.NoPersistence)
	readers, writer := reading.start(t, "-shared"), writing.start(t)

	token := readers.mustDo(t, "acquire")
	secondToken := readers.mustDo(t, "replace") // a second reader joins, and the first one leaves
	assert.Equal(t, token, secondToken)

	_, err := writer.do("try")
	require.ErrorContains(t, err, "held")

	readers.mustDo(t, "extend")
	readers.mustDo(t, "release")
	writerToken := writer.mustDo(t, "acquire")
	assert.Greater(t, writerToken, token)
}
