//go:build unix

// Package testproc runs part of a test in a separate process, which the test can pause at named
// checkpoints.
package testproc

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"testing"

	"github.com/quorumlock/quorumlock/internal/servers/child"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// configVar is the environment variable in which Start passes the JSON-encoded configuration.
const configVar = "QUORUMLOCK_TEST_PROCESS"

// Finished is the final checkpoint of every process.
const Finished = "finished"

// A report is the line that a process prints when it reaches a checkpoint.
type report struct{ Point, Error string }

// Main should be called from TestMain. In a process launched by [Start], it calls run and then
// exits. Otherwise it returns immediately.
func Main[C any](run func(config C) error) {
	text, isChild := os.LookupEnv(configVar)
	if !isChild {
		return
	}
	var config C
	err := json.Unmarshal([]byte(text), &config)
	if err == nil {
		err = run(config)
	}
	last := report{Point: Finished}
	if err != nil {
		last.Error = err.Error()
	}
	wait(last)
	os.Exit(0)
}

// Reach notifies the test that this process has reached a checkpoint, then blocks until the test
// calls [Process.Resume].
func Reach(point string) { wait(report{Point: point}) }

var requests = json.NewDecoder(os.Stdin)

// wait sends r to the test and blocks until the test resumes the process.
func wait(r report) {
	if json.NewEncoder(os.Stdout).Encode(r) != nil || requests.Decode(new(any)) != nil {
		os.Exit(1) // the test has finished
	}
}

// A Process is a copy of the test binary that runs the function passed to [Main].
type Process struct {
	t      *testing.T
	ctx    context.Context
	dialog *child.Dialog[report]
	stderr child.Tail
}

// Start starts a process with the given configuration. The process is killed when the test
// finishes.
func Start(t *testing.T, config any) *Process {
	t.Helper()
	text, err := json.Marshal(config)
	testenv.NoError(t, err)
	self, err := os.Executable()
	testenv.NoError(t, err)
	p := &Process{t: t, ctx: testenv.Bounded(t)}
	cmd := exec.Command(self)
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%s", configVar, text))
	cmd.Stderr = &p.stderr
	p.dialog, err = child.StartDialog(cmd, func(report) bool { return true })
	testenv.NoError(t, err)
	t.Cleanup(p.Kill)
	return p
}

// Await waits for the process to reach its next checkpoint and fails the test immediately if it is
// not the expected one. At [Finished], it returns the process's error message, or "" on success.
func (p *Process) Await(point string) (failure string) {
	p.t.Helper()
	select {
	case r := <-p.dialog.Replies:
		if r.Point != point {
			p.t.Fatalf("the process reached %q instead of %q: %s", r.Point, point, r.Error)
		}
		return r.Error
	case <-p.dialog.Done():
	case <-p.ctx.Done():
	}
	p.t.Fatalf("the process did not reach %q: %s", point, &p.stderr)
	return ""
}

// Pause sends SIGSTOP and waits for the kernel to suspend the process.
func (p *Process) Pause() {
	p.t.Helper()
	testenv.NoError(p.t, p.dialog.Stop(p.ctx))
}

// Resume lets the process continue past its checkpoint. The request is sent before SIGCONT so that
// a paused process's work races with its timers, as it would after a real pause.
func (p *Process) Resume() {
	p.t.Helper()
	testenv.NoError(p.t, p.dialog.Requests.Encode(true))
	testenv.NoError(p.t, p.dialog.Continue(p.ctx))
}

// Kill terminates the process with SIGKILL.
func (p *Process) Kill() {
	p.t.Helper()
	testenv.NoError(p.t, p.dialog.Kill(context.Background()))
}
