//go:build unix

package child

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRemoveAbandonedDirsKeepsTheDirsOfRunningOwners(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	ended := exec.Command("true")
	require.NoError(t, ended.Run())

	for name, test := range map[string]struct {
		owner string
		kept  bool
	}{
		"owner has exited":            {owner: ownerOf(ended.Process.Pid), kept: false},
		"owner is running":            {owner: Owner(), kept: true},
		"owner is on another machine": {owner: "another-machine/1", kept: true},
	} {
		t.Run(name, func(t *testing.T) {
			for _, parent := range []string{"", os.Getenv("HOME")} { // "" stands for TMPDIR
				dir, err := TempDirIn(parent)
				require.NoError(t, err)
				require.NoError(t, os.WriteFile(filepath.Join(dir, ownerFile), []byte(test.owner), 0o600))

				require.NoError(t, RemoveAbandonedDirs())

				if test.kept {
					assert.DirExists(t, dir)
				} else {
					assert.NoDirExists(t, dir)
				}
			}
		})
	}
}
