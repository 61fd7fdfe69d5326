//go:build unix

package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestPreferProcessesChangesOnlyAutoWithoutAnImage(t *testing.T) {
	installed := filepath.Join(t.TempDir(), "redis-server")
	testenv.NoError(t, os.WriteFile(installed, []byte("#!/bin/sh\necho Redis server v=7.4.0\n"), 0o755))
	for _, test := range []struct{ nodes, server, image, want string }{
		{"auto", installed, "", "process"},
		{"", installed, "", "process"},
		{"auto", installed, "redis:8", "auto"},
		{"auto", installed + "-missing", "", "auto"},
		{"docker", installed, "", "docker"},
	} {
		t.Setenv("REDLOCK_REDIS_SERVER", test.server)
		t.Setenv("REDLOCK_REDIS_IMAGE", test.image)
		if got := preferProcesses(t.Context(), test.nodes); got != test.want {
			t.Errorf("%+v: %s", test, got)
		}
	}
}
