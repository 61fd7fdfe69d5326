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

	"github.com/quorumlock/quorumlock/chaos/live/agent"
	"github.com/quorumlock/quorumlock/internal/child"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

var must = testenv.NoError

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
	lines *bufio.Scanner // of its standard output
}

// startPeers starts peers with these arguments. It ends with the test.
func startPeers(t *testing.T, args ...string) *program {
	t.Helper()
	return startCommand(t, exec.Command(os.Args[0], args...))
}

func startCommand(t *testing.T, cmd *exec.Cmd) *program {
	t.Helper()
	cmd.Env = append(cmd.Environ(), programVar+"=1")
	cmd.Stderr = t.Output()
	in, err := cmd.StdinPipe()
	must(t, err)
	out, err := cmd.StdoutPipe()
	must(t, err)
	process, err := child.Start(cmd)
	must(t, err)
	t.Cleanup(func() { must(t, process.Kill(context.Background())) })
	return &program{process, t, in, bufio.NewScanner(out)}
}

// reply has the fields of all replies of a lock program.
type reply struct {
	Granted   bool
	Remaining *int64 `json:"remaining_ms"`
	Token     int64
	Error     string
}

// ask sends a request and returns the reply.
func (p *program) ask(request map[string]any) (r reply) {
	p.t.Helper()
	must(p.t, json.NewEncoder(p.in).Encode(request))
	if !p.lines.Scan() {
		p.t.Fatalf("no reply to %v: %v", request, p.lines.Err())
	}
	must(p.t, json.Unmarshal(p.lines.Bytes(), &r))
	return r
}

// do sends a request that must succeed.
func (p *program) do(request string) reply {
	p.t.Helper()
	r := p.ask(map[string]any{"do": request})
	if r.Error != "" {
		p.t.Fatalf("%s: %s", request, r.Error)
	}
	return r
}

func (p *program) open(lock string, ttl time.Duration, servers []string) {
	p.t.Helper()
	if r := p.ask(map[string]any{"do": "open", "lock": lock, "ttl_ms": ttl.Milliseconds(), "servers": servers}); r.Error != "" {
		p.t.Fatalf("open: %s", r.Error)
	}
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
