//go:build unix

package cmdline

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestSuggestUsesMakeOnlyInACheckout(t *testing.T) {
	elsewhere := t.TempDir()
	testenv.NoError(t, os.WriteFile(filepath.Join(elsewhere, "go.mod"), []byte("module example.com/service\n"), 0o644))
	peers := []string{Setting("PEERS", "etcd"), Setting("PEERS_PROGRAM", "my bin/peers")}
	lock := []string{Setting("LOCK", "mine=sh $HOME/lock")}
	plan := []string{Setting("PLAN", "a b")}
	for _, c := range []struct {
		folder, subcommand string
		settings           []string
		want               string
	}{
		{"../../..", "run", peers, "make chaos PEERS=etcd"},
		{"../../..", "run", lock, "make chaos LOCK='mine=sh $$HOME/lock'"},
		{".", "replay", plan, "make -C ../../.. replay PLAN='a b'"},
		{".", "run", lock, self() + " run --lock 'mine=sh $HOME/lock'"},
		{elsewhere, "run", peers, self() + " run --peers etcd --peers-program 'my bin/peers'"},
		{elsewhere, "replay", plan, self() + " replay 'a b'"},
	} {
		t.Run(c.subcommand, func(t *testing.T) {
			t.Chdir(c.folder)
			if got := Suggest(c.subcommand, c.settings...); got != c.want {
				t.Errorf("in %s: got %s, want %s", c.folder, got, c.want)
			}
		})
	}
}

func TestTypedQuotesWordsAndOmitsURLsAndEmptyFlags(t *testing.T) {
	got := Typed([]string{"run", "--lock", "sh lock", "--scheme", "", "--nodes", "redis://:secret@a,redis://b", "--resource=postgres://a/b?password=secret", "--guard", ""})
	if want := "chaos run --lock 'sh lock' --nodes redis://... --resource=postgres://..."; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
