package fence_test

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// In these tests, testenv.Reused passes a string whose memory it overwrites afterward, as some web
// frameworks do.

func TestGuardsKeepTheTokenOfAReusedName(t *testing.T) {
	var guards fence.Guards

	testenv.Reused("item", func(name string) { require.NoError(t, guards.Do(t.Context(), name, laterToken, noop)) })
	testenv.Reused("item", func(name string) { require.NoError(t, guards.Read(t.Context(), name, laterToken+1, noop)) })

	requireStale(t, guards.Do(t.Context(), "item", ourToken, noop), fence.StaleError{Token: ourToken, Seen: laterToken + 1})
}

func TestConstructorsCopyTheirNames(t *testing.T) {
	t.Run("WithLock", func(t *testing.T) {
		var ctx context.Context
		testenv.Reused("item", func(name string) { ctx = fence.WithLock(t.Context(), name, firstSlot, ourToken) })

		tx := mustGuard(t, ctx)

		assert.Equal(t, []string{"item"}, tx.rows)
	})

	t.Run("Table", func(t *testing.T) {
		for _, newTable := range []func(string) fence.Table{fence.PostgresTable, fence.MySQLTable, fence.SQLiteTable} {
			var table fence.Table
			testenv.Reused("tokens", func(name string) { table = newTable(name) })

			same := table == newTable("tokens")
			assert.True(t, same, "want the table tokens, got %s", table.CreateStatement())
		}
	})

	t.Run("NewFile", func(t *testing.T) {
		var file *fence.File
		path := filepath.Join(t.TempDir(), "report")
		t.Chdir(t.TempDir()) // an overwritten path must not create files in the source tree
		testenv.Reused(path, func(path string) { file = fence.NewFile(path) })

		require.NoError(t, file.Write(t.Context(), ourToken, nil))

		assert.FileExists(t, path)
	})

	t.Run("NewRedis", func(t *testing.T) {
		var value *fence.Redis
		client := connect(t, startRedis(t))
		testenv.Reused("item", func(key string) { value = fence.NewRedis(client, key) })

		require.NoError(t, value.Set(testenv.Bounded(t), ourToken, "sold"))

		require.NoError(t, client.HGet(testenv.Bounded(t), "item", "value").Err(), "the original key must have the value")
	})
}

func TestValueCopiesAStringOrASlice(t *testing.T) {
	t.Run("string", func(t *testing.T) {
		var text *fence.Value[string]

		testenv.Reused("open", func(state string) { text = fence.NewValue(state) })
		assert.Equal(t, "open", mustRead(t, text))

		testenv.Reused("paid", func(state string) { require.NoError(t, text.Write(t.Context(), ourToken, state)) })
		assert.Equal(t, "paid", mustRead(t, text))
	})

	t.Run("slice of strings", func(t *testing.T) {
		var tags *fence.Value[[]string]

		testenv.Reused("new", func(tag string) { tags = fence.NewValue([]string{tag}) })

		assert.Equal(t, []string{"new"}, mustRead(t, tags))
	})

	t.Run("slice of slices", func(t *testing.T) {
		line := []byte("paid")
		lines := fence.NewValue([][]byte{line, line})

		clear(line)

		assert.Equal(t, [][]byte{[]byte("paid"), []byte("paid")}, mustRead(t, lines))
	})

	t.Run("slice of bytes", func(t *testing.T) {
		contents := fence.NewValue[[]byte](nil)
		assert.Nil(t, mustRead(t, contents), "a nil slice must stay nil")

		body := []byte("paid")
		require.NoError(t, contents.Write(t.Context(), ourToken, body))
		clear(body)

		assert.Equal(t, "paid", string(mustRead(t, contents)))
	})
}

// mustRead reads v with ourToken.
func mustRead[T any](t *testing.T, v *fence.Value[T]) T {
	t.Helper()
	got, err := v.Read(t.Context(), ourToken)
	require.NoError(t, err)
	return got
}

func TestValueKeepsAStaleAppendOutOfTheNextHoldersSlice(t *testing.T) {
	for length := range 40 {
		list := fence.NewValue(make([]int, length))
		nested := fence.NewValue([][]int{make([]int, length)})

		assert.Equal(t, length, cap(mustRead(t, list)))
		assert.Equal(t, length, cap(mustRead(t, nested)[0]))
	}
}
