package fence_test

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// In these tests, testenv.Reused passes a string whose memory it overwrites afterward, as some web
// frameworks do.

func TestGuardsKeepTheTokenOfAReusedName(t *testing.T) {
	var guards fence.Guards

	testenv.Reused("item", func(name string) { require.NoError(t, guards.Do(name, 34, noop)) })
	testenv.Reused("item", func(name string) { require.NoError(t, guards.Read(name, 35, noop)) })

	requireStale(t, guards.Do("item", 33, noop), fence.StaleError{Token: 33, Seen: 35})
}

func TestConstructorsCopyTheirNames(t *testing.T) {
	t.Run("WithLock", func(t *testing.T) {
		var ctx context.Context
		testenv.Reused("item", func(name string) { ctx = fence.WithLock(t.Context(), name, firstSlot, 33) })

		assertGuardedRows(t, ctx, "item")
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

		require.NoError(t, file.Write(33, nil))

		assert.FileExists(t, path)
	})

	t.Run("NewRedis", func(t *testing.T) {
		var value *fence.Redis
		client := connect(t, startRedis(t))
		testenv.Reused("item", func(key string) { value = fence.NewRedis(client, key) })

		require.NoError(t, value.Set(testenv.Bounded(t), 33, "sold"))

		require.NoError(t, client.HGet(testenv.Bounded(t), "item", "value").Err(), "the original key must have the value")
	})
}

func TestValueCopiesAStringOrASlice(t *testing.T) {
	t.Run("string", func(t *testing.T) {
		var text *fence.Value[string]

		testenv.Reused("open", func(state string) { text = fence.NewValue(state) })
		assert.Equal(t, "open", mustRead(t, text))

		testenv.Reused("paid", func(state string) { require.NoError(t, text.Write(33, state)) })
		assert.Equal(t, "paid", mustRead(t, text))
	})

	t.Run("slice of strings", func(t *testing.T) {
		var tags *fence.Value[[]string]

		testenv.Reused("new", func(tag string) { tags = fence.NewValue([]string{tag}) })

		assert.Equal(t, []string{"new"}, mustRead(t, tags))
	})

	t.Run("slice of bytes", func(t *testing.T) {
		contents := fence.NewValue[[]byte](nil)
		assert.Nil(t, mustRead(t, contents), "a nil slice must stay nil")

		body := []byte("paid")
		require.NoError(t, contents.Write(33, body))
		clear(body)

		assert.Equal(t, "paid", string(mustRead(t, contents)))
	})
}

// mustRead reads v with token 33.
func mustRead[T any](t *testing.T, v *fence.Value[T]) T {
	t.Helper()
	got, err := v.Read(33)
	require.NoError(t, err)
	return got
}
