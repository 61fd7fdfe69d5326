//go:build unix

package main

import (
	"bytes"
	"encoding/json"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/peers/internal/locks"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

func TestListIncludesLibraryVersions(t *testing.T) {
	testenv.DependsOnPackages(t, ".", ".")
	out, err := exec.Command("go", "run", ".", "list").Output() // a test binary does not know the versions
	require.NoError(t, err)

	// The output has a JSON line for each lock. If it names a Go module, it must give the version too.
	lines := json.NewDecoder(bytes.NewReader(out))
	for lines.More() {
		var kind locks.Kind
		require.NoError(t, lines.Decode(&kind))
		if namesModule := strings.Contains(kind.About, "/"); namesModule {
			assert.Regexp(t, ` v\d+\.\d+\.\d+$`, kind.About, "lock %s", kind.Name)
		}
	}
}

// A lock program ("peers lock") is a child process that acts as one client of a lock. The locks are
// grouped by their system, such as Redis or etcd, so that each system's servers start only once.
func TestLockProgramExcludesOtherClients(t *testing.T) {
	kindsBySystem := map[string][]locks.Kind{}
	for _, kind := range locks.All() {
		kindsBySystem[kind.Servers] = append(kindsBySystem[kind.Servers], kind)
	}

	for system, kinds := range kindsBySystem {
		t.Run(system, func(t *testing.T) {
			t.Parallel()
			needServers(t, kinds[0])
			addrs := startServers(t, kinds[0]) // the locks of a system share its servers

			for _, kind := range kinds {
				t.Run(kind.Name, func(t *testing.T) {
					t.Parallel()
					testLock(t, kind.Token, addrs, func() *program { return startPeers(t, "lock", kind.Name) })
				})
			}
			if system == "redis" {
				t.Run("example", func(t *testing.T) {
					t.Parallel()
					testExampleLock(t, addrs)
				})
			}
		})
	}
}

// testExampleLock builds the lock program in ./example, and tests it on the given Redis masters.
func testExampleLock(t *testing.T, addrs []string) {
	testenv.DependsOnPackages(t, ".", "./example")
	example := filepath.Join(t.TempDir(), "example")
	out, err := exec.Command("go", "build", "-buildvcs=false", "-o", example, "./example").CombinedOutput()
	require.NoError(t, err, "%s", out)

	const hasTokens = false
	testLock(t, hasTokens, addrs, func() *program { return startCommand(t, exec.Command(example)) })
}

// testLock checks that a lock excludes a second client until its holder releases it or is killed.
func testLock(t *testing.T, hasTokens bool, addrs []string, startClient func() *program) {
	one, two := startClient(), startClient()

	// The holder excludes the other client.
	one.open(t.Name()+"-released", time.Minute, addrs)
	two.open(t.Name()+"-released", time.Minute, addrs)
	first := one.awaitLock()
	whileHeld := two.do("acquire")
	assert.False(t, whileHeld.Granted, "the lock is held")

	// The holder can extend its lease.
	one.do("extend")
	remaining := one.do("remaining").Remaining
	if remaining != nil { // not every lock reports it
		assert.Positive(t, *remaining, "the lease after an extension")
	}

	// A release lets the other client in.
	one.do("release")
	second := two.awaitLock()
	assert.Equal(t, hasTokens, first.Token > 0, "whether the grant has a token: %+v", first)
	if hasTokens {
		assert.Greater(t, second.Token, first.Token)
	}
	two.do("release")

	// So does the holder's death. This lease is short, because the other client may have to wait for it.
	one.open(t.Name()+"-lost", time.Second, addrs)
	two.open(t.Name()+"-lost", time.Second, addrs)
	one.awaitLock()
	require.NoError(t, one.Kill(t.Context()))
	killed := time.Now()
	two.awaitLock()
	t.Logf("granted %v after the holder was killed", time.Since(killed).Round(time.Millisecond))
}
