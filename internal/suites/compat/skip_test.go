//go:build unix && outside

package compat

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// testTokenSkipWithOldReaders gives one master a counter above the readers' token, so that it admits no new readers.
// Today's reader reopens such a master by skipping tokens, which old readers do not understand. So it
// must not skip while an old reader holds the lock, and old clients must wait once it has skipped.
func testTokenSkipWithOldReaders(t *testing.T, old, current version) {
	all := startMasters(t, masters.NoPersistence)
	ctx, counter := t.Context(), transport.CounterKey("job")
	const token int64 = 1000 // old enough for a skip
	for i, m := range all {
		// A list whose only entry has expired, so that the readers take this token.
		require.NoError(t, m.Client().MSet(ctx, "job", "shared\n1000 0\ngone\t1", counter, token).Err())
		if i == 0 {
			require.NoError(t, m.Client().Incr(ctx, counter).Err())
		}
	}
	oldReader, secondOldReader, oldWriter := old.start(t, "-shared"), old.start(t, "-shared"), old.start(t)
	reader := current.start(t, "-shared")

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
				list, _ := transport.ParseReaders(m.Client().Get(ctx, "job").Val())
				return list.Token == token && holds(list)
			})
		}
	}

	// While the old reader stays, other old readers can join.
	mustJoin(oldReader)
	extendUntil(oldReader, "the old reader is listed", func(l transport.Readers) bool {
		return l.Entries[0].Value != "gone"
	})
	mustJoin(reader)
	extendUntil(reader, "both readers are listed", func(l transport.Readers) bool { return len(l.Entries) == 2 })
	mustJoin(secondOldReader)
	secondOldReader.mustDo(t, "release")
	oldReader.mustDo(t, "release")

	// Once it is alone, today's reader skips.
	extendUntil(reader, "the master is open", func(l transport.Readers) bool { return l.Entries[0].Marked })
	for _, c := range []*client{secondOldReader, oldWriter} {
		_, err := c.do("try")
		require.ErrorContains(t, err, "held")
	}

	reader.mustDo(t, "release")
	nextToken := secondOldReader.mustDo(t, "acquire")
	assert.Greater(t, nextToken, token)
}
