//go:build unix

package child

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

var must = testenv.NoError

func TestRemoveAbandonedDirsKeepsTheDirsOfRunningOwners(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	ended := exec.Command("true")
	must(t, ended.Run())
	for owner, kept := range map[string]bool{ownerOf(ended.Process.Pid): false, Owner(): true, "another-machine/1": true} {
		for _, parent := range []string{"", os.Getenv("HOME")} {
			dir, err := TempDirIn(parent)
			must(t, err)
			must(t, os.WriteFile(filepath.Join(dir, ownerFile), []byte(owner), 0o600))
			must(t, RemoveAbandonedDirs())
			if _, err := os.Stat(dir); (err == nil) != kept {
				t.Errorf("the folder of %s: %v", owner, err)
			}
		}
	}
}
