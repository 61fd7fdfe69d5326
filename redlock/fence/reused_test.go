package fence_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

func TestGuardsKeepTheTokenOfAReusedName(t *testing.T) {
	var guards fence.Guards
	nothing := func() error { return nil }
	testenv.Reused("item", func(name string) { must(t, guards.Do(name, 34, nothing)) })
	testenv.Reused("item", func(name string) { must(t, guards.Read(name, 35, nothing)) })
	requireStale(t, guards.Do("item", 33, nothing), fence.StaleError{Token: 33, Seen: 35})
}

func TestConstructorsCopyTheirNames(t *testing.T) {
	var ctx context.Context
	testenv.Reused("item", func(name string) { ctx = fence.WithLock(t.Context(), name, 0, 33) })
	assertGuardedRows(t, ctx, "item")

	for _, newTable := range []func(string) fence.Table{fence.PostgresTable, fence.MySQLTable, fence.SQLiteTable} {
		var table fence.Table
		testenv.Reused("tokens", func(name string) { table = newTable(name) })
		if table != newTable("tokens") {
			t.Errorf("the table is that of %s", table.CreateStatement())
		}
	}

	var file *fence.File
	path := filepath.Join(t.TempDir(), "report")
	t.Chdir(t.TempDir())
	testenv.Reused(path, func(path string) { file = fence.NewFile(path) })
	must(t, file.Write(33, nil))
	_, err := os.Stat(path)
	must(t, err)

	var value *fence.Redis
	client := connect(t, startRedis(t))
	testenv.Reused("item", func(key string) { value = fence.NewRedis(client, key) })
	must(t, value.Set(bounded(t), 33, "sold"))
	must(t, client.HGet(bounded(t), "item", "value").Err())
}

func TestValueCopiesAStringOrASlice(t *testing.T) {
	var text *fence.Value[string]
	wantText := func(want string) {
		if got, err := text.Read(33); got != want {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
	testenv.Reused("open", func(state string) { text = fence.NewValue(state) })
	wantText("open")
	testenv.Reused("paid", func(state string) { must(t, text.Write(33, state)) })
	wantText("paid")

	var tags *fence.Value[[]string]
	testenv.Reused("new", func(tag string) { tags = fence.NewValue([]string{tag}) })
	if got, err := tags.Read(33); got[0] != "new" {
		t.Errorf("got %q, %v", got, err)
	}

	body, contents := []byte("paid"), fence.NewValue[[]byte](nil)
	if got, _ := contents.Read(33); got != nil {
		t.Errorf("nil has become %q", got)
	}
	must(t, contents.Write(33, body))
	clear(body)
	if got, err := contents.Read(33); string(got) != "paid" {
		t.Errorf("got %q, %v", got, err)
	}
}
