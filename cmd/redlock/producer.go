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

// A producer is an io.Reader over the output of the command run by redlock write. It returns io.EOF
// only if the command succeeded. The command is not started until the first Read, so it never runs
// with a token that the guard has refused.
type producer struct {
	name        string // command name as typed by the user
	cmd         *exec.Cmd
	jobSignaled func() bool

	output *os.File   // nil until the command has started
	ended  chan error // receives the command's result

	signals     chan os.Signal
	unsubscribe func()
	relayed     chan struct{}   // closed when relaySignals returns
	interrupted context.Context // canceled with the first termination signal as its cause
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

// start starts the command with its standard output piped to p.output, and begins relaying signals
// to it. The command's result is sent on p.ended.
func (p *producer) start() error {
	output, input, err := os.Pipe()
	if err != nil {
		return err
	}
	defer input.Close()
	p.cmd.Stdout = input
	p.signals, p.unsubscribe = subscribe(slices.Concat(terminationSignals, job.UserSignals)...)
	if p.cmd, err = job.StartCommand(p.cmd); err != nil {
		p.unsubscribe()
		output.Close()
		return startError(p.name, err)
	}
	p.output = output
	p.ended = make(chan error, 1)
	p.relayed = make(chan struct{})
	interrupted, interrupt := context.WithCancelCause(context.Background())
	p.interrupted = interrupted
	go p.relaySignals(interrupt)
	go func() {
		err := p.cmd.Wait()
		// If the output will be discarded, do not wait for processes that the command left behind.
		if err != nil {
			output.Close()
		}
		context.AfterFunc(interrupted, func() { output.Close() })
		p.ended <- err
	}()
	return nil
}

// relaySignals forwards signals to the command, unless redlock run has already sent them to the
// whole job. After a termination signal, the output is discarded even if the command exits with
// status 0.
func (p *producer) relaySignals(interrupt context.CancelCauseFunc) {
	defer close(p.relayed)
	for s := range p.signals {
		if !p.jobSignaled() {
			p.cmd.Process.Signal(s)
		}
		if slices.Contains(terminationSignals, s) {
			interrupt(signalError(s.(syscall.Signal)))
		}
	}
}

// wait waits for the command to exit, if it was started, and returns an error if its output must
// not be used. Subsequent calls return nil.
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
		return exitError{status, fmt.Errorf("%s exited with status %d, so the file was not replaced", p.name, status)}
	}
	return cmp.Or(context.Cause(p.interrupted), err)
}
