package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"syscall"

	"github.com/quorumlock/quorumlock/cmd/redlock/internal/job"
)

// A producer is the command of redlock write. Reading it yields the command's output, and ends with io.EOF only if the command has
// succeeded. The first Read starts the command, so it never runs with a token that the guard has refused.
type producer struct {
	name        string // of the command, as the user gave it
	cmd         *exec.Cmd
	jobSignaled func() bool

	output *os.File   // nil until the command has started
	ended  chan error // gets the result of the command

	signals     chan os.Signal
	unsubscribe func()
	relayed     chan struct{}   // closed when relaySignals has returned
	interrupted context.Context // the first signal to end is its cause
}

func (p *producer) Read(data []byte) (int, error) {
	if p.output == nil {
		if err := p.start(); err != nil {
			return 0, err
		}
	}
	n, err := p.output.Read(data)
	if err != nil {
		err = cmp.Or(p.wait(), err)
	}
	return n, err
}

func (p *producer) start() error {
	output, input, err := os.Pipe()
	if err != nil {
		return err
	}
	defer input.Close()
	p.cmd.Stdout = input
	p.signals, p.unsubscribe = subscribe(slices.Concat(endSignals, job.UserSignals)...)
	if p.cmd, err = job.StartCommand(p.cmd); err != nil {
		p.unsubscribe()
		output.Close()
		return startError(p.name, err)
	}
	p.output, p.ended, p.relayed = output, make(chan error, 1), make(chan struct{})
	interrupted, interrupt := context.WithCancelCause(context.Background())
	p.interrupted = interrupted
	go p.relaySignals(interrupt)
	go func() {
		err := p.cmd.Wait()
		// If the output does not count, redlock does not wait for processes that the command has left behind.
		if err != nil {
			output.Close()
		}
		context.AfterFunc(interrupted, func() { output.Close() })
		p.ended <- err
	}()
	return nil
}

// relaySignals passes signals on to the command, unless redlock run has sent them to all processes. After a signal to end, the output
// does not count, even if the command ends with status 0.
func (p *producer) relaySignals(interrupt context.CancelCauseFunc) {
	defer close(p.relayed)
	for s := range p.signals {
		if !p.jobSignaled() {
			p.cmd.Process.Signal(s)
		}
		if slices.Contains(endSignals, s) {
			interrupt(signalError(s.(syscall.Signal)))
		}
	}
}

// wait waits for the end of a command that has started, and returns why its output must not be used. Later calls return nil.
func (p *producer) wait() error {
	if p.ended == nil {
		return nil
	}
	p.output.Close()
	err := <-p.ended
	p.ended = nil
	p.unsubscribe()
	close(p.signals)
	<-p.relayed
	if exit, failed := errors.AsType[*exec.ExitError](err); failed {
		status := exit.ExitCode()
		if state := exit.Sys().(syscall.WaitStatus); state.Signaled() {
			status = exitSignal + int(state.Signal())
		}
		return exitError{status, fmt.Errorf("%s ended with status %d, so the file was not replaced", p.name, status)}
	}
	return cmp.Or(context.Cause(p.interrupted), err)
}
