package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	_ "golang.org/x/sync/errgroup" // the tests of redsync import it

	"github.com/quorumlock/quorumlock/internal/testenv"
)

// Two tests of redsync are left out. They need an extension that creates a lock, and a release by another process.
func TestClientPassesTheTestsOfRedsync(t *testing.T) {
	t.Parallel()
	testenv.RedisServer(t)
	module, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/go-redsync/redsync/v4").Output()
	testenv.NoError(t, err)
	here, err := filepath.Abs("testdata/redsync")
	testenv.NoError(t, err)
	overlay := filepath.Join(t.TempDir(), "overlay.json")
	added := map[string]string{filepath.Join(here, "mutex_test.go"): filepath.Join(strings.TrimSpace(string(module)), "mutex_test.go")}
	data, err := json.Marshal(map[string]any{"Replace": added})
	testenv.NoError(t, err)
	testenv.NoError(t, os.WriteFile(overlay, data, 0o644))
	out, err := exec.CommandContext(t.Context(), "go", "test", "-count=1", "-v", "-vet=off", "-overlay", overlay,
		"-skip", "^(TestSetNXOnExtendAcquiresLockWhenKeyIsExpired|TestMutexLockUnlockSplit)$", "./testdata/redsync").CombinedOutput()
	if passed := strings.Count(string(out), "\n--- PASS: "); err != nil || passed != 9 {
		t.Errorf("%d tests passed, want 9: %v\n%s", passed, err, out)
	}
}
