package postgres

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestServerFolderNeedsTheServerBesideInitdb(t *testing.T) {
	dir := t.TempDir()
	install := func(program string) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, program), nil, 0o755))
	}

	install("initdb")
	_, found := serverFolder(dir)
	assert.False(t, found, "with initdb alone")

	install("postgres")
	_, found = serverFolder(dir)
	assert.True(t, found, "with initdb and postgres")
}
