package postgres

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestServerFolderNeedsTheServerBesideInitdb(t *testing.T) {
	dir := t.TempDir()
	for _, step := range []struct {
		program string
		want    bool
	}{{"initdb", false}, {"postgres", true}} {
		testenv.NoError(t, os.WriteFile(filepath.Join(dir, step.program), nil, 0o755))
		if _, ok := serverFolder(dir); ok != step.want {
			t.Errorf("after %s was installed: got %v", step.program, ok)
		}
	}
}
