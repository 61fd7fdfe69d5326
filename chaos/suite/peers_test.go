//go:build unix

package suite

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestListPeersOmitsLocksThatCannotRun(t *testing.T) {
	program := filepath.Join(t.TempDir(), "peers")
	script := `#!/bin/sh
echo '{"name":"one","servers":"redis"}'
echo '{"name":"two","servers":"redis","unavailable":"no java"}'
`
	testenv.NoError(t, os.WriteFile(program, []byte(script), 0o700))
	var said strings.Builder
	locks, missing, err := listPeers(t.Context(), &said, program, "all")
	if err != nil || len(locks) != 1 || locks[0].Name != "one" || !slices.Equal(missing, []string{"two (no java)"}) || !strings.Contains(said.String(), "no java") {
		t.Errorf("%+v, %q, %v: %s", locks, missing, err, said.String())
	}
	for _, want := range []string{"two", "three"} {
		if _, _, err := listPeers(t.Context(), &said, program, want); err == nil {
			t.Errorf("no error for the lock %s", want)
		}
	}
}

func TestFindPeersSearchesThePathOrSaysHowToInstall(t *testing.T) {
	t.Chdir(t.TempDir())
	program := filepath.Join(t.TempDir(), "peers")
	t.Setenv("PATH", filepath.Dir(program))
	if _, err := findPeers(); err == nil || !strings.Contains(err.Error(), "go install") {
		t.Errorf("without the program: %v", err)
	}
	testenv.NoError(t, os.WriteFile(program, nil, 0o755))
	if got, err := findPeers(); got != program {
		t.Errorf("got %q, %v, want %s", got, err, program)
	}
}

func TestChoosePeersAcceptsNamesAsPeopleTypeThem(t *testing.T) {
	all := func() []peer { return []peer{{Name: "etcd"}, {Name: "postgres-row"}, {Name: "redsync"}} }
	for typed, want := range map[string]int{" ALL": 3, "Postgres_Row, ETCD": 2} {
		if got, err := choosePeers(all(), typed); len(got) != want {
			t.Errorf("%q: got %v, %v, want %d locks", typed, got, err, want)
		}
	}
	for typed, want := range map[string]string{"redsnyc": "redsync", "al": "all"} {
		_, err := choosePeers(all(), typed)
		testenv.ErrorContains(t, err, "did you mean "+want)
	}
}
