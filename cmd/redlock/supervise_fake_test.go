//go:build unix

package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/cmd/redlock/internal/job"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// This file lets tests drive a real runner in virtual time, with in-memory masters and with timers in place of
// processes.

// jobEvents lists what has happened to a host's jobs, in order. A signal is recorded by its name.
type jobEvents []string

const (
	started    = "started"
	exited     = "exited" // the job exited by itself
	killed     = "killed" // the job was killed at its deadline
	gotSIGTERM = "terminated"
	gotSIGHUP  = "hangup"

	commandGotSIGTERM = "only the command was terminated"
)

// neverStarted is the history of a host that has not started a job.
var neverStarted jobEvents

// defaultFakeWork is how long a fake job usually works: five leases.
const defaultFakeWork = 5 * time.Minute

// A fakeCommand describes how a fakeHost's job behaves.
type fakeCommand struct {
	work       time.Duration // zero means defaultFakeWork
	status     int
	polite     bool // exits one second after SIGTERM
	unkillable bool
	startErr   error
	pause      time.Duration // how long the runner is paused after it starts the job
}

// A fakeHost is a runner for the lock "k" with a lease of a minute and a grace of 15 seconds. It records what
// happens to its jobs.
type fakeHost struct {
	*runner
	t       *testing.T
	locks   *redlocktest.Locks
	command fakeCommand
	signals chan os.Signal
	stderr  sharedOutput
	began   time.Time

	mu     sync.Mutex
	events jobEvents
	times  []time.Duration // of the events
	specs  []job.Spec
	last   *job.Job
}

func newFakeHost(t *testing.T, locks *redlocktest.Locks) *fakeHost {
	h := &fakeHost{t: t, locks: locks, signals: make(chan os.Signal, 16), began: time.Now()}
	h.runner = &runner{
		key:        "k",
		ttl:        time.Minute,
		grace:      15 * time.Second,
		kind:       kindFlags{slots: 1},
		args:       []string{"work"},
		started:    true, // skips the startup check of the masters
		stuckAfter: redlock.DefaultStuckAfter,
		cobra:      new(cobra.Command),
		clock:      clock.Runtime(),
		startJob:   h.startFake,
	}
	h.cobra.SetErr(&h.stderr)
	h.masters.addTo(h.cobra)
	return h
}

// onFakeHost runs a subtest in virtual time.
func onFakeHost(t *testing.T, name string, test func(*testing.T, *fakeHost)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(t, newFakeHost(t, redlocktest.New(t))) })
	})
}

// record adds an event at the current time. The caller must hold h.mu.
func (h *fakeHost) record(event string) {
	h.events = append(h.events, event)
	h.times = append(h.times, time.Since(h.began))
}

// startFake replaces job.Start with the fake job that h.command describes.
func (h *fakeHost) startFake(spec job.Spec) (*job.Job, error) {
	if h.command.startErr != nil {
		return nil, h.command.startErr
	}

	j := &job.Job{
		Done:       make(chan job.Result, 1),
		Leftovers:  make(chan []int, 1),
		Foreign:    make(chan struct{}, 1),
		Unkillable: make(chan struct{}, 1),
	}

	p := &fakeJobProcess{host: h, done: j.Done, status: h.command.status}
	time.AfterFunc(cmp.Or(h.command.work, defaultFakeWork), p.exit)
	deadline := time.AfterFunc(spec.KillAfter, p.kill)
	j.KillAfter = func(d time.Duration) { deadline.Reset(d) }
	j.Signal = p.signal
	j.TerminateCommand = p.terminateCommand

	h.mu.Lock()
	h.record(started)
	h.specs = append(h.specs, spec)
	h.last = j
	h.mu.Unlock()
	time.Sleep(h.command.pause)
	return j, nil
}

// A fakeJobProcess stands in for the process of one job, and records its events on the host.
type fakeJobProcess struct {
	host   *fakeHost
	done   chan<- job.Result
	status int  // if it exits by itself
	ended  bool // guarded by host.mu
}

func (p *fakeJobProcess) exit() { p.end(exited, job.Result{Status: p.status}) }
func (p *fakeJobProcess) kill() { p.end(killed, job.Result{Status: exitSIGKILL, Killed: true}) }

// end reports the result to the runner, unless the process has already ended or survives being killed.
func (p *fakeJobProcess) end(event string, result job.Result) {
	p.host.mu.Lock()
	defer p.host.mu.Unlock()
	survives := result.Killed && p.host.command.unkillable
	if p.ended || survives {
		return
	}
	p.ended = true
	p.host.record(event)
	p.done <- result
}

// signal records a signal. A polite process exits one second after SIGTERM.
func (p *fakeJobProcess) signal(s os.Signal) {
	p.host.mu.Lock()
	defer p.host.mu.Unlock()
	if !p.ended {
		p.host.record(s.String())
	}
	if s == syscall.SIGTERM && p.host.command.polite {
		time.AfterFunc(time.Second, p.exit)
	}
}

// terminateCommand records the call. The command then waits for its tasks, so it does not exit sooner.
func (p *fakeJobProcess) terminateCommand() {
	p.host.mu.Lock()
	defer p.host.mu.Unlock()
	p.host.record(commandGotSIGTERM)
}

// job returns the job that started last.
func (h *fakeHost) job() *job.Job {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last
}

// at calls f on another goroutine after the delay.
func (h *fakeHost) at(delay time.Duration, f func()) {
	timer := time.AfterFunc(delay, f)
	h.t.Cleanup(func() { timer.Stop() })
}

// The following methods are the faults that tests schedule with at.

func (h *fakeHost) stopMasters()                  { h.locks.Stop(0, 1, 2) } // three of five
func (h *fakeHost) startMasters()                 { h.locks.Start() }
func (h *fakeHost) steal()                        { h.locks.Steal("k") }
func (h *fakeHost) expire()                       { h.locks.Expire("k") }
func (h *fakeHost) sendSignal(s os.Signal) func() { return func() { h.signals <- s } }

func (h *fakeHost) revoke() {
	status, err := h.locks.Status(h.t.Context(), "k")
	err = errors.Join(err, h.locks.Revoke(h.t.Context(), status.Holders))
	if h.t.Context().Err() == nil { // the test may finish before Revoke returns
		assert.NoError(h.t, err)
	}
}

// The following methods send the keeper's reports about the last job's processes: one belongs to another user,
// one has survived SIGKILL, or some have outlived the command.

func (h *fakeHost) reportOtherUsersProcess()    { h.job().Foreign <- struct{}{} }
func (h *fakeHost) reportUnkillableProcess()    { h.job().Unkillable <- struct{}{} }
func (h *fakeHost) reportLeftovers(pids ...int) { h.job().Leftovers <- pids }

// client returns a new client with the runner's options and these.
func (h *fakeHost) client(more ...redlock.Option) *redlock.Client {
	opts, err := h.options()
	require.NoError(h.t, err)
	return h.locks.NewClient(slices.Concat(opts, more, []redlock.Option{redlock.WithMasterTimeout(time.Second)})...)
}

// runExpecting runs or leads, checks the exit status and the jobs' events, and returns the runner's error.
func (h *fakeHost) runExpecting(status int, events jobEvents, opts ...redlock.Option) error {
	h.t.Helper()
	watchdog := time.AfterFunc(time.Hour, func() { panic(h.t.Name() + ": the runner does not end") })
	defer watchdog.Stop()

	action := h.run
	if h.leads {
		action = h.lead
		h.wait = forever
	}

	err := action(h.client(opts...), h.signals)
	got := 0
	if err != nil {
		got = exitStatus(err)
	}

	history := fmt.Sprintf("error: %v\nevents: %q at %v\n%s", err, h.events, h.times, &h.stderr)
	require.Equal(h.t, status, got, history)
	require.Equal(h.t, events, h.events, history)
	return err
}

// assertTimes checks the time of each event.
func (h *fakeHost) assertTimes(times ...time.Duration) {
	h.t.Helper()
	assert.Equal(h.t, times, h.times, "times of %q", h.events)
}

// timeOfLast returns when an event last happened.
func (h *fakeHost) timeOfLast(event string) time.Duration {
	h.t.Helper()
	for i, e := range slices.Backward(h.events) {
		if e == event {
			return h.times[i]
		}
	}
	require.FailNow(h.t, "missing event", "no %q in %q", event, h.events)
	return 0
}

// timeOfJobEnd returns when the last job exited or was killed.
func (h *fakeHost) timeOfJobEnd() time.Duration { return h.times[len(h.times)-1] }

// assertHeld checks that exactly one client holds the lock now.
func (h *fakeHost) assertHeld() {
	h.t.Helper()
	h.assertHolders(1)
}

// assertHolders checks how many clients hold the lock now.
func (h *fakeHost) assertHolders(n int) {
	h.t.Helper()
	assert.Equal(h.t, n, h.locks.Holders("k"), "holders after %v", time.Since(h.began))
}

// validity returns for how long a new lease is valid.
func (h *fakeHost) validity() time.Duration {
	l, err := h.locks.TryAcquire(h.t.Context(), "another lock", redlock.WithTTL(h.ttl))
	require.NoError(h.t, err)
	return l.Remaining()
}
