//go:build unix

package suite

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// writePeersProgram creates a program that lists two locks, of which the second is unavailable.
func writePeersProgram(t *testing.T) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), "peers")
	script := `#!/bin/sh
echo '{"name":"one","servers":"redis"}'
echo '{"name":"two","servers":"redis","unavailable":"no java"}'
`
	require.NoError(t, os.WriteFile(program, []byte(script), 0o700))
	return program
}

func TestListPeersOmitsLocksThatCannotRun(t *testing.T) {
	program := writePeersProgram(t)
	var out strings.Builder

	locks, missing, err := listPeers(t.Context(), &out, program, "all")

	require.NoError(t, err, "output:\n%s", &out)
	require.Len(t, locks, 1)
	assert.Equal(t, "one", locks[0].Name)
	assert.Equal(t, []string{"two (no java)"}, missing)
	assert.Contains(t, out.String(), "no java")
}

func TestListPeersFailsIfANamedLockCannotRun(t *testing.T) {
	program := writePeersProgram(t)

	_, _, err := listPeers(t.Context(), io.Discard, program, "two")
	assert.Error(t, err, "an unavailable lock")

	_, _, err = listPeers(t.Context(), io.Discard, program, "three")
	assert.Error(t, err, "an unknown lock")
}

func TestFindPeersSearchesThePathOrExplainsHowToInstall(t *testing.T) {
	t.Chdir(t.TempDir())
	program := filepath.Join(t.TempDir(), "peers")
	t.Setenv("PATH", filepath.Dir(program))

	_, err := findPeers()
	assert.ErrorContains(t, err, "go install")

	require.NoError(t, os.WriteFile(program, nil, 0o755))
	found, err := findPeers()
	require.NoError(t, err)
	assert.Equal(t, program, found)
}

func TestChoosePeersAcceptsNamesAsPeopleTypeThem(t *testing.T) {
	tests := []struct {
		typed     string
		wantPeers int
	}{
		{typed: " ALL", wantPeers: 3},
		{typed: "Postgres_Row, ETCD", wantPeers: 2},
	}
	for _, tt := range tests {
		t.Run(tt.typed, func(t *testing.T) {
			chosen, err := choosePeers(threePeers(), tt.typed)

			require.NoError(t, err)
			assert.Len(t, chosen, tt.wantPeers)
		})
	}
}

func TestChoosePeersSuggestsANameAfterATypo(t *testing.T) {
	_, err := choosePeers(threePeers(), "redsnyc")
	assert.ErrorContains(t, err, "did you mean redsync")

	_, err = choosePeers(threePeers(), "al")
	assert.ErrorContains(t, err, "did you mean all")
}

func threePeers() []peer {
	return []peer{{Name: "etcd"}, {Name: "postgres-row"}, {Name: "redsync"}}
}
