//go:build unix

package main

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/redis/go-redis/v9/logging"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/live/agent"
	"github.com/quorumlock/quorumlock/internal/servers/child"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// programVar makes this test binary run as the program.
const programVar = "QUORUMLOCK_PEERS_PROGRAM"

func TestMain(m *testing.M) {
	logging.Disable()
	if os.Getenv(programVar) != "" {
		main()
		return
	}
	agent.RunClientIfChild() // after the lock program, which inherits the client's environment
	os.Exit(m.Run())
}

// program is a running program that prints JSON lines.
type program struct {
	*child.Process
	t     *testing.T
	in    io.Writer
	lines *bufio.Scanner // reads its standard output
}

// startPeers starts the peers command with the given arguments, and kills it after the test.
func startPeers(t *testing.T, args ...string) *program {
	t.Helper()
	return startCommand(t, exec.Command(os.Args[0], args...))
}

// startCommand is like startPeers, but starts any command.
func startCommand(t *testing.T, cmd *exec.Cmd) *program {
	t.Helper()
	cmd.Env = append(cmd.Environ(), programVar+"=1")
	cmd.Stderr = t.Output()
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)

	process, err := child.Start(cmd)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, process.Kill(context.Background())) })
	return &program{Process: process, t: t, in: in, lines: bufio.NewScanner(out)}
}

// reply holds any reply from a lock program.
type reply struct {
	Granted   bool
	Remaining *int64 `json:"remaining_ms"`
	Token     int64
	Error     string
}

// ask sends a request and returns the reply.
func (p *program) ask(request map[string]any) (r reply) {
	p.t.Helper()
	require.NoError(p.t, json.NewEncoder(p.in).Encode(request))
	replied := p.lines.Scan()
	require.True(p.t, replied, "no reply to %v: %v", request, p.lines.Err())
	require.NoError(p.t, json.Unmarshal(p.lines.Bytes(), &r))
	return r
}

// do sends a request that must succeed.
func (p *program) do(request string) reply {
	p.t.Helper()
	r := p.ask(map[string]any{"do": request})
	require.Empty(p.t, r.Error, "request %q", request)
	return r
}

// open tells the program which lock and servers to use for the following requests.
func (p *program) open(lock string, ttl time.Duration, servers []string) {
	p.t.Helper()
	r := p.ask(map[string]any{"do": "open", "lock": lock, "ttl_ms": ttl.Milliseconds(), "servers": servers})
	require.Empty(p.t, r.Error, "opening the lock %q", lock)
}

// awaitLock asks for the lock until it is granted.
func (p *program) awaitLock() (granted reply) {
	p.t.Helper()
	testenv.Eventually(p.t, "the lock is granted", func() bool {
		granted = p.ask(map[string]any{"do": "acquire"})
		return granted.Granted
	})
	return granted
}
