//go:build unix

package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// "make odds" takes answers to questions about a workload, and advises a redlock command line for it.

// assertRunsJob runs a command in a shell, and checks that it runs ./job once, under the lock, and prints nothing else.
func assertRunsJob(t *testing.T, command string) {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.Symlink(testBinary(t), filepath.Join(dir, "redlock")))
	const job = "#!/bin/sh\necho \"ran${REDLOCK_TOKEN:+ with a token}\"\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, "job"), []byte(job), 0o700))

	shell := exec.CommandContext(bounded(t), "sh", "-c", command)
	shell.Dir = dir
	shell.Env = append(os.Environ(), runAsRedlock+"=1", "PATH="+dir+":"+os.Getenv("PATH"))
	var stderr bytes.Buffer
	shell.Stderr = &stderr

	out, err := shell.Output()

	assert.NoError(t, err, "%s\n%s", command, &stderr)
	assert.Equal(t, "ran with a token\n", string(out), command)
	assert.NotContains(t, stderr.String(), "warning", command)
}

func TestAdvisedCommandsRunAsPrinted(t *testing.T) {
	c := startServers(t, 5)
	_, s := startSentinel(t)

	// Each pair is a name in the advice, followed by its replacement.
	addresses := []string{
		"s1:26379", s.Addr(),
		"s2:26379", s.Addr(),
		"s3:26379", s.Addr(),
		"mymaster", "main",
	}
	for i, m := range c.masters {
		addresses = append(addresses, fmt.Sprintf("redis%d:6379", i+1), m.Addr())
	}
	toTestServers := strings.NewReplacer(addresses...)

	for i, advised := range advisedCommands(t) {
		// Each command gets its own lock, because an earlier one may have a minimum hold.
		command := strings.Replace(advised, " job ", fmt.Sprintf(" job%d ", i), 1)

		assertRunsJob(t, withLongDial(toTestServers.Replace(command)))
	}
}

// advisedCommands returns the distinct commands that make odds prints. A test of the harness's
// report keeps the file current.
func advisedCommands(t *testing.T) []string {
	text, err := os.ReadFile("../../chaos/internal/report/testdata/golden/odds/commands.txt.golden")
	require.NoError(t, err)
	return strings.Split(string(text), "\n\n")
}
