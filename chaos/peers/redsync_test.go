package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	_ "golang.org/x/sync/errgroup" // redsync's tests import it

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// This test runs redsync's own mutex tests against our client, through an adapter with redsync's API.
func TestClientPassesTheRedsyncTestSuite(t *testing.T) {
	t.Parallel()
	testenv.RedisServer(t)
	testenv.DependsOnPackages(t, ".", "-test", "./testdata/redsync")
	// These tests need an extension that creates a lock, and a release by another process.
	const unsupported = "^(TestSetNXOnExtendAcquiresLockWhenKeyIsExpired|TestMutexLockUnlockSplit)$"
	cmd := exec.CommandContext(t.Context(), "go", "test", "-count=1", "-v", "-vet=off",
		"-overlay", writeOverlay(t), "-skip", unsupported, "./testdata/redsync")

	out, err := cmd.CombinedOutput()

	require.NoError(t, err, "%s", out)
	const supportedTests = 9 // go test would also succeed if the overlay had added none
	passed := strings.Count(string(out), "\n--- PASS: ")
	assert.Equal(t, supportedTests, passed, "number of tests that passed:\n%s", out)
}

// writeOverlay writes a build overlay that adds redsync's own mutex_test.go to our adapter in
// testdata/redsync. It returns the overlay's path.
func writeOverlay(t *testing.T) string {
	t.Helper()
	module, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/go-redsync/redsync/v4").Output()
	require.NoError(t, err)
	here, err := filepath.Abs("testdata/redsync")
	require.NoError(t, err)

	overlay := filepath.Join(t.TempDir(), "overlay.json")
	original := filepath.Join(strings.TrimSpace(string(module)), "mutex_test.go")
	added := map[string]string{filepath.Join(here, "mutex_test.go"): original}
	data, err := json.Marshal(map[string]any{"Replace": added})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(overlay, data, 0o644))
	return overlay
}
