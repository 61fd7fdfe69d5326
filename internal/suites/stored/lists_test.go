//go:build long && unix

package stored

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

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
