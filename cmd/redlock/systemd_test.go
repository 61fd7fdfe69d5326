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

// inGuide returns what the group of the pattern matches in the guide to the command.
func inGuide(t *testing.T, pattern string) string {
	t.Helper()
	return readPage(t, "docs/guide/command.md").Find(pattern)
}

func unitOfTheGuide(t *testing.T, firstLine string) string {
	t.Helper()
	return inGuide(t, "(?s)```ini\n("+regexp.QuoteMeta(firstLine)+"\n.*?)```")
}

func cronLineOfTheGuide(t *testing.T) string { return inGuide(t, `\n0 3 \* \* \* (.*)`) }

func TestTimerOfTheGuideRunsTheCronLineOnTime(t *testing.T) {
	if service := unitOfTheGuide(t, "# report.service"); !strings.Contains(service, "/"+cronLineOfTheGuide(t)+"\n") {
		t.Errorf("the service has another command than the crontab:\n%s", service)
	}
	if timer := unitOfTheGuide(t, "# report.timer"); !strings.Contains(timer, "\nAccuracySec=1s\n") {
		t.Errorf("the timer may fire after the minimum hold:\n%s", timer)
	}
}

func TestSystemdAcceptsTheUnitsOfTheGuide(t *testing.T) {
	analyze, root := testenv.Program(t, "systemd-analyze"), t.TempDir()
	add := func(path, text string, mode os.FileMode) {
		must(t, os.MkdirAll(filepath.Dir(root+path), 0o755))
		must(t, os.WriteFile(root+path, []byte(text), mode))
	}
	add("/etc/systemd/system/sysinit.target", "[Unit]\nDescription=What every service requires\n", 0o644)
	verify := exec.Command(analyze, "verify", "--root="+root, "--man=no")
	for name, firstLine := range map[string]string{
		"scheduler.service": "[Unit]", "report.service": "# report.service", "report.timer": "# report.timer",
	} {
		unit := unitOfTheGuide(t, firstLine)
		add("/etc/systemd/system/"+name, unit, 0o644)
		verify.Args = append(verify.Args, name)
		if filepath.Ext(name) != ".service" {
			continue
		}
		command := regexp.MustCompile(`\nExecStart=(\S+) (.*)`).FindStringSubmatch(unit)
		if command == nil || !strings.Contains(unit, "\nKillMode=mixed\n") {
			t.Fatalf("%s lacks a command or KillMode=mixed:\n%s", name, unit)
		}
		add(command[1], "#!/bin/sh\n", 0o755)
		args := strings.Fields(command[2])
		execute(nil, append([]string{args[0], "--help"}, args[1:]...)...).assertExit(t, 0) // an unknown flag fails even so
	}
	// For a wrong setting, verify prints a line and ends with 0.
	if out, err := verify.CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("%v: %s", err, out)
	}
}
