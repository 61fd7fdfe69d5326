//go:build !race

package redlock_test

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// The comment on the fields of Client says why this matters, and how to keep it.
func TestImporterCompilesNoGoRedisClient(t *testing.T) {
	t.Parallel()
	assembly, err := exec.Command("go", "build", "-gcflags=-S", "./testdata/importer").CombinedOutput()
	if err != nil || !strings.Contains(string(assembly), "importer.Use STEXT") {
		t.Fatalf("the compiler printed no assembly for the importer: %v\n%.2000s", err, assembly)
	}
	if regexp.MustCompile(`go-redis/v9\.Client\b`).Match(assembly) {
		t.Error("a type that the importer uses leads to redis.Client")
	}
}
