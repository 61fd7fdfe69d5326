//go:build unix && outside

package compat

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/child"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// A version is testdata/client.go, built with one version of the lock.
type version struct {
	name, program string
	hasStrict     bool // strict mode
	hasKinds      bool // slots and read locks
	hasOperator   bool // revocation, and the other commands in testdata/operator.go
}

// buildVersion builds the client against the given module, with the commands that its release supports.
func buildVersion(t *testing.T, name, module string) version {
	v := version{name: name, hasStrict: name != "0.2", hasKinds: name != "0.1" && name != "0.2"}
	v.hasOperator = v.hasKinds && name != "0.3"

	sources := mustGlob(t, "testdata/client.go")
	if v.hasStrict {
		sources = append(sources, mustGlob(t, "testdata/strict.go")...)
	}
	if v.hasKinds {
		sources = append(sources, mustGlob(t, "testdata/kinds.go")...)
	}
	if v.hasOperator {
		sources = append(sources, mustGlob(t, "testdata/operator.go")...)
	}

	v.program = build(t, module, sources...) + "/client"
	return v
}

// commitOf returns the commit of the release in folder. It skips the test if git lacks that commit.
func commitOf(t *testing.T, folder string) string {
	commit := readLines(t, folder+"/commit")[0]
	if err := exec.Command("git", "cat-file", "-e", commit).Run(); err != nil {
		testenv.Missing(t, fmt.Sprintf("the test needs git and a history with commit %s: %v", commit, err))
	}
	return commit
}

// buildReleases builds the releases from the history. They get the current dependencies, so that the
// test needs no network.
func buildReleases(t *testing.T) (all []version) {
	for _, folder := range releases(t) {
		commit, module := commitOf(t, folder), t.TempDir()
		mustRun(t, root, "git", "archive", "-o", module+"/source.tar", commit)
		mustRun(t, module, "tar", "-xf", "source.tar")
		mustRun(t, root, "cp", "go.mod", "go.sum", module)
		all = append(all, buildVersion(t, filepath.Base(folder), module))
	}
	return all
}

// A client is a running version. It reads one command per line, and answers each with a number or
// an error message.
type client struct {
	name    string
	reads   bool // whether it acquires read locks
	process *child.Process
	input   io.Writer
	output  *bufio.Scanner
}

// start starts a client, which is killed when the test ends.
func (v version) start(t *testing.T, flags ...string) *client {
	cmd := exec.Command(v.program, flags...)
	cmd.Stderr = os.Stderr
	input, err := cmd.StdinPipe()
	require.NoError(t, err)
	output, err := cmd.StdoutPipe()
	require.NoError(t, err)

	process, err := child.Start(cmd)
	require.NoError(t, err)
	c := &client{
		name:    v.name,
		reads:   slices.Contains(flags, "-shared"),
		process: process,
		input:   input,
		output:  bufio.NewScanner(output),
	}
	t.Cleanup(c.kill)
	return c
}

func (c *client) kill() { c.process.Kill(context.Background()) }

// do runs a command, and returns its result, which is usually the lock's token. The error is io.EOF
// if the client has exited.
func (c *client) do(command string) (int64, error) {
	if _, err := fmt.Fprintln(c.input, command); err != nil || !c.output.Scan() {
		return 0, io.EOF
	}
	token, err := strconv.ParseInt(c.output.Text(), 10, 64)
	if err != nil {
		return 0, errors.New(c.output.Text())
	}
	return token, nil
}

// mustDo runs a command that must succeed.
func (c *client) mustDo(t *testing.T, command string) int64 {
	t.Helper()
	token, err := c.do(command)
	require.NoError(t, err, "command %q of version %s", command, c.name)
	return token
}
