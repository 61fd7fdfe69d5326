//go:build unix

package cmdline

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSuggestUsesMakeOnlyInACheckout(t *testing.T) {
	const checkoutRoot = "../../.."
	elsewhere := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(elsewhere, "go.mod"), []byte("module example.com/service\n"), 0o644))
	peers := []string{Setting("PEERS", "etcd"), Setting("PEERS_PROGRAM", "my bin/peers")}
	lock := []string{Setting("LOCK", "mine=sh $HOME/lock")}
	plan := []string{Setting("PLAN", "a b")}

	tests := []struct {
		name       string
		folder     string
		subcommand string
		settings   []string
		want       string
	}{
		{
			name:       "make builds the peers itself",
			folder:     checkoutRoot,
			subcommand: "run",
			settings:   peers,
			want:       "make chaos PEERS=etcd",
		},
		{
			name:       "a dollar sign is escaped for make",
			folder:     checkoutRoot,
			subcommand: "run",
			settings:   lock,
			want:       "make chaos LOCK='mine=sh $$HOME/lock'",
		},
		{
			name:       "a subfolder uses make -C",
			folder:     ".",
			subcommand: "replay",
			settings:   plan,
			want:       "make -C ../../.. replay PLAN='a b'",
		},
		{
			name:       "a lock program must run in the current folder",
			folder:     ".",
			subcommand: "run",
			settings:   lock,
			want:       self() + " run --lock 'mine=sh $HOME/lock'",
		},
		{
			name:       "another module uses flags",
			folder:     elsewhere,
			subcommand: "run",
			settings:   peers,
			want:       self() + " run --peers etcd --peers-program 'my bin/peers'",
		},
		{
			name:       "another module passes the plan as an argument",
			folder:     elsewhere,
			subcommand: "replay",
			settings:   plan,
			want:       self() + " replay 'a b'",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Chdir(tt.folder)

			assert.Equal(t, tt.want, Suggest(tt.subcommand, tt.settings...))
		})
	}
}

func TestTypedQuotesWordsAndOmitsURLsAndEmptyFlags(t *testing.T) {
	args := []string{
		"run",
		"--lock", "sh lock",
		"--scheme", "",
		"--nodes", "redis://:secret@a,redis://b",
		"--resource=postgres://a/b?password=secret",
		"--guard", "",
	}

	assert.Equal(t, "chaos run --lock 'sh lock' --nodes redis://... --resource=postgres://...", Typed(args))
}
