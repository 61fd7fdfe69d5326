//go:build unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestSystemdAcceptsTheUnitOfTheGuide(t *testing.T) {
	guide, err := os.ReadFile("../../docs/guide/command.md")
	must(t, err)
	block := regexp.MustCompile("(?s)```ini\n(.*?\nExecStart=(\\S+) ([^\n]*)\n.*?)```").FindStringSubmatch(string(guide))
	if block == nil || !strings.Contains(block[1], "\nKillMode=mixed\n") {
		t.Fatalf("the guide has no unit with KillMode=mixed: %q", block)
	}
	unit, program, args := block[1], block[2], strings.Fields(block[3])
	execute(nil, append([]string{args[0], "--help"}, args[1:]...)...).want(t, 0) // an unknown flag fails even so

	analyze, root := testenv.Program(t, "systemd-analyze"), t.TempDir()
	add := func(path, text string, mode os.FileMode) {
		must(t, os.MkdirAll(filepath.Dir(root+path), 0o755))
		must(t, os.WriteFile(root+path, []byte(text), mode))
	}
	add(program, "#!/bin/sh\n", 0o755)
	add("/etc/systemd/system/sysinit.target", "[Unit]\nDescription=What every service requires\n", 0o644)
	add("/etc/systemd/system/guide.service", unit, 0o644)
	// For a wrong setting, verify prints a line and ends with 0.
	if out, err := exec.Command(analyze, "verify", "--root="+root, "--man=no", "guide.service").CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("%v: %s", err, out)
	}
}
