//go:build unix

package stored

import (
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
