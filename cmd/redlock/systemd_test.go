//go:build long && unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// findInGuide returns the pattern's group from its first match in the command guide.
func findInGuide(t *testing.T, pattern string) string {
	t.Helper()
	return readPage(t, "docs/guide/command.md").Find(pattern)
}

// documentedUnit returns the guide's systemd unit that starts with this line.
func documentedUnit(t *testing.T, firstLine string) string {
	t.Helper()
	return findInGuide(t, "(?s)```ini\n("+regexp.QuoteMeta(firstLine)+"\n.*?)```")
}

// documentedCronLine returns the command of the guide's daily crontab entry.
func documentedCronLine(t *testing.T) string { return findInGuide(t, `\n0 3 \* \* \* (.*)`) }

func TestDocumentedTimerRunsTheCronLineOnTime(t *testing.T) {
	service := documentedUnit(t, "# report.service")
	timer := documentedUnit(t, "# report.timer")

	assert.Contains(t, service, "/"+documentedCronLine(t)+"\n", "the service must run the crontab's command")
	assert.Contains(t, timer, "\nAccuracySec=1s\n", "a less accurate timer may fire after the minimum hold")
}

// The test installs the guide's units under an empty root folder, and runs systemd-analyze verify on them.
func TestSystemdAcceptsTheDocumentedUnits(t *testing.T) {
	analyze, root := testenv.Program(t, "systemd-analyze"), t.TempDir()
	install := func(path, text string, mode os.FileMode) {
		require.NoError(t, os.MkdirAll(filepath.Dir(root+path), 0o755))
		require.NoError(t, os.WriteFile(root+path, []byte(text), mode))
	}

	install("/etc/systemd/system/sysinit.target", "[Unit]\nDescription=What every service requires\n", 0o644)
	verify := exec.Command(analyze, "verify", "--root="+root, "--man=no")

	firstLines := map[string]string{
		"scheduler.service": "[Unit]",
		"report.service":    "# report.service",
		"report.timer":      "# report.timer",
	}
	for name, firstLine := range firstLines {
		unit := documentedUnit(t, firstLine)
		install("/etc/systemd/system/"+name, unit, 0o644)
		verify.Args = append(verify.Args, name)
		if filepath.Ext(name) != ".service" {
			continue
		}

		command := regexp.MustCompile(`\nExecStart=(\S+) (.*)`).FindStringSubmatch(unit)
		require.NotNil(t, command, "%s has no command:\n%s", name, unit)
		require.Contains(t, unit, "\nKillMode=mixed\n", name)

		program, args := command[1], strings.Fields(command[2])
		install(program, "#!/bin/sh\n", 0o755)

		// systemd checks only that the program exists, so let redlock check the flags. With --help, it runs nothing,
		// but still refuses an unknown flag.
		got := execute(nil, append([]string{args[0], "--help"}, args[1:]...)...)

		got.assertExit(t, 0)
	}

	out, err := verify.CombinedOutput()

	assert.NoError(t, err)
	assert.Empty(t, string(out), "verify reports a wrong setting only in its output")
}
