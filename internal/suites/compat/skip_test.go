//go:build unix && outside

package compat

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// testTokenSkipWithOldReaders gives one master a counter above the readers' token, so that it admits no
// new readers. The current reader reopens such a master by skipping tokens, which old readers do not
// understand. So it must not skip while an old reader holds the lock, and old clients must wait once it
// has skipped.
func testTokenSkipWithOldReaders(t *testing.T, old, current version) {
	all := startMasters(t, masters.NoPersistence)
	ctx, counter := t.Context(), transport.CounterKey(lockName)
	const token int64 = 1000 // old enough for a skip

	// Each master has a reader list whose only entry has expired, so that new readers take its token.
	expired := transport.Reader{Value: "gone", End: time.UnixMilli(1)}
	initial := transport.Readers{Token: token, Gate: time.UnixMilli(0), Entries: []transport.Reader{expired}}
	for _, m := range all {
		require.NoError(t, m.Client().MSet(ctx, lockName, initial.String(), counter, token).Err())
	}
	require.NoError(t, all[0].Client().Incr(ctx, counter).Err()) // closes this master to new readers

	oldReader, secondOldReader, oldWriter := old.start(t, "-shared"), old.start(t, "-shared"), old.start(t)
	reader := current.start(t, "-shared")

	// mustJoin checks that c gets a read lock at once, with the token that the readers share.
	mustJoin := func(c *client) {
		t.Helper()
		got := c.mustDo(t, "try")
		require.Equal(t, token, got, "token of %s", c.name)
	}
	// extendUntil extends the holder's lock until the list of readers on each master satisfies holds.
	extendUntil := func(holder *client, what string, holds func(transport.Readers) bool) {
		for _, m := range all {
			testenv.Eventually(t, what, func() bool {
				holder.mustDo(t, "extend")
				list, _ := transport.ParseReaders(m.Client().Get(ctx, lockName).Val())
				return list.Token == token && holds(list)
			})
		}
	}

	// While the old reader stays, other old readers can join.
	mustJoin(oldReader)
	extendUntil(oldReader, "the old reader is listed", func(l transport.Readers) bool {
		return l.Entries[0].Value != expired.Value
	})
	mustJoin(reader)
	extendUntil(reader, "both readers are listed", func(l transport.Readers) bool { return len(l.Entries) == 2 })
	mustJoin(secondOldReader)
	secondOldReader.mustDo(t, "release")
	oldReader.mustDo(t, "release")

	// Once it is alone, the current reader skips. It marks its entry, which keeps the list open despite the larger
	// counter. From then on, old clients of both kinds find the lock held.
	extendUntil(reader, "the master is open", func(l transport.Readers) bool { return l.Entries[0].Marked })
	for _, c := range []*client{secondOldReader, oldWriter} {
		_, err := c.do("try")
		require.ErrorContains(t, err, "held")
	}

	reader.mustDo(t, "release")
	nextToken := secondOldReader.mustDo(t, "acquire")
	assert.Greater(t, nextToken, token)
}
