package redlock_test

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	must(t, err)
	return string(text)
}

// A service that uses the lock, or a guard of package fence, must not get more dependencies than the lock needs.
func TestRedlockImportsOnlyGoRedisAndGoMultierror(t *testing.T) {
	imports := func(packages ...string) []string {
		t.Helper()
		args := append([]string{"list", "-deps", "-f", "{{if not .Standard}}{{.ImportPath}}{{end}}"}, packages...)
		out, err := exec.Command("go", args...).Output()
		must(t, err)
		return strings.Fields(string(out))
	}
	const module = "github.com/quorumlock/quorumlock/"
	allowed := append(imports("github.com/redis/go-redis/v9", "github.com/redis/go-redis/v9/maintnotifications", "github.com/hashicorp/go-multierror"),
		module+"clock", module+"quorum", module+"redlock", module+"redlock/transport", module+"redlock/fence",
		module+"redlock/diagnosis", module+"redlock/internal/checked", module+"redlock/internal/testhook", module+"redlock/internal/vote",
		module+"redlock/internal/carried", module+"redlock/internal/lease", module+"redlock/internal/queue", module+"redlock/internal/timer",
		module+"internal/dial", module+"internal/failover", module+"internal/keyspace", module+"internal/manual")
	found := imports(module+"redlock", module+"redlock/fence")
	for _, path := range found {
		if !slices.Contains(allowed, path) {
			t.Errorf("package redlock or fence imports %s", path)
		}
	}
	if !slices.Contains(found, module+"redlock") {
		t.Errorf("go list reports %q", found)
	}
	for _, lower := range []string{"quorum", "clock"} {
		if got := imports(module + lower); !slices.Equal(got, []string{module + lower}) {
			t.Errorf("package %s imports %q", lower, got)
		}
	}
}
