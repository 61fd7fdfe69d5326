//go:build unix

package stored

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock/fence"
)

func TestFileOpensStoredFiles(t *testing.T) {
	// The result of a read by otherHolder.
	refusals := map[string]error{
		"579efc23-token-and-draft": nil,
		"a64b15ad-holder-link":     fence.ErrStale,
		"f9193515-holder-target":   fence.ErrStale,
		"f9193515-followed-link":   fence.ErrStale,
	}

	onEachFixture(t, "files", refusals, func(t *testing.T, path string, refusal error) {
		dir := t.TempDir()
		require.NoError(t, os.CopyFS(dir, os.DirFS(path)))
		file := fence.NewFile(filepath.Join(dir, "report.csv"))

		require.ErrorIs(t, file.Write(t.Context(), storedToken-1, []byte("stale")), fence.ErrStale)
		_, err := file.Read(as(t.Context(), otherHolder), storedToken)
		require.ErrorIs(t, err, refusal)
		if refusal != nil {
			_, err = file.Read(as(t.Context(), storedHolder), storedToken)
			require.NoError(t, err)
		}

		got, err := file.Read(t.Context(), storedToken+1)
		require.NoError(t, err)
		assert.Equal(t, "old\n", string(got))

		// The stored holder could still publish its draft, unless the next holder deletes it.
		drafts, err := filepath.Glob(filepath.Join(dir, ".report.csv.fence", "*.draft-*"))
		require.NoError(t, err)
		assert.Empty(t, drafts)

		require.NoError(t, file.Write(t.Context(), storedToken+1, []byte("new")))
		assert.Equal(t, "new", readFile(t, filepath.Join(dir, "report.csv")))
	})
}

func TestCommandOpensStoredListsOfMasters(t *testing.T) {
	quorums := map[string]int{
		"fb673cdd-urls.txt":         2,
		"e6305d55-quorum.txt":       3,
		"a02e3b6e-yaml.txt":         2,
		"a02e3b6e-quoted-array.txt": 3,
	}
	all := takeMasters(t)
	command := buildCheckout(t, "./cmd/redlock") + "/redlock"
	addresses := map[string]string{}
	for i, m := range all {
		addresses[fmt.Sprint("MASTER", i)] = m.Addr()
	}

	onEachFixture(t, "lists", quorums, func(t *testing.T, path string, quorum int) {
		list := os.Expand(readFile(t, path), func(name string) string { return addresses[name] })
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "masters"), []byte(list), 0o600))

		out := mustRun(t, dir, command, "status", "--masters-file", "masters", "--json", "job")

		var status struct {
			Quorum  int
			Masters []struct{ Node, State string }
		}
		require.NoError(t, json.Unmarshal([]byte(out), &status))
		assert.Equal(t, quorum, status.Quorum)
		require.Len(t, status.Masters, len(all))
		for i, m := range status.Masters {
			assert.Equal(t, all[i].Addr(), m.Node)
			assert.Equal(t, "free", m.State)
		}
	})
}
