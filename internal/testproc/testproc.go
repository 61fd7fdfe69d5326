//go:build unix

// Package testproc runs a part of a test in a process of its own, which the test can pause at a known point.
package testproc

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"testing"

	"github.com/quorumlock/quorumlock/internal/child"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// configVar has the configuration of a process that Start has started, as JSON.
const configVar = "QUORUMLOCK_TEST_PROCESS"

// Finished is the last point of each process.
const Finished = "finished"

// A report is a line that a process prints.
type report struct{ Point, Error string }

// Main calls run and exits, if Start has started this process. Otherwise it returns. Call it in TestMain.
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

// Reach tells the test that this process is at a point, and waits for [Process.Resume].
func Reach(point string) { wait(report{Point: point}) }

var requests = json.NewDecoder(os.Stdin)

func wait(r report) {
	if json.NewEncoder(os.Stdout).Encode(r) != nil || requests.Decode(new(any)) != nil {
		os.Exit(1) // the test has ended
	}
}

// A Process is the test binary, running the function of [Main].
type Process struct {
	t      *testing.T
	ctx    context.Context
	dialog *child.Dialog[report]
	stderr child.Tail
}

// Start starts a process that ends with the test.
func Start(t *testing.T, config any) *Process {
	t.Helper()
	text, err := json.Marshal(config)
	testenv.NoError(t, err)
	self, err := os.Executable()
	testenv.NoError(t, err)
	p := &Process{t: t, ctx: testenv.Bounded(t)}
	cmd := exec.Command(self)
	cmd.Env, cmd.Stderr = append(os.Environ(), fmt.Sprintf("%s=%s", configVar, text)), &p.stderr
	p.dialog, err = child.StartDialog(cmd, func(report) bool { return true })
	testenv.NoError(t, err)
	t.Cleanup(p.Kill)
	return p
}

// Await waits until the process reaches its next point, and ends the test if that is another point. At
// [Finished], it returns the text of the process's error, or "".
func (p *Process) Await(point string) (failure string) {
	p.t.Helper()
	select {
	case r := <-p.dialog.Replies:
		if r.Point != point {
			p.t.Fatalf("the process has reached %q instead of %q: %s", r.Point, point, r.Error)
		}
		return r.Error
	case <-p.dialog.Done():
	case <-p.ctx.Done():
	}
	p.t.Fatalf("the process has not reached %q: %s", point, &p.stderr)
	return ""
}

// Pause stops the process with SIGSTOP, and returns when the kernel has stopped it.
func (p *Process) Pause() {
	p.t.Helper()
	testenv.NoError(p.t, p.dialog.Stop(p.ctx))
}

// Resume lets the process leave its point. A paused process gets that request before SIGCONT, so that its
// work competes with its timers, as after a real pause.
func (p *Process) Resume() {
	p.t.Helper()
	testenv.NoError(p.t, p.dialog.Requests.Encode(true))
	testenv.NoError(p.t, p.dialog.Continue(p.ctx))
}

// Kill ends the process with SIGKILL.
func (p *Process) Kill() {
	p.t.Helper()
	testenv.NoError(p.t, p.dialog.Kill(context.Background()))
}
