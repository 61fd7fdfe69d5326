//go:build unix

// Package child starts processes that, on Linux, never outlive their parent. It also removes the
// temporary folders left behind by parents that were killed.
package child

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"

	"github.com/quorumlock/quorumlock/internal/await"
)

// A Process is a child process. [Start] puts it in its own process group so that Ctrl-C reaches
// only the parent, which can then shut down its children in the order it chooses. On Linux, the
// kernel kills the child when the parent exits or is killed.
type Process struct {
	cmd  *exec.Cmd
	done chan struct{} // closed once the process has exited and been reaped
	err  error         // result of cmd.Wait; valid once done is closed
}

// Start starts cmd in a new process group. It adds to cmd.SysProcAttr rather than replacing it.
func Start(cmd *exec.Cmd) (*Process, error) { return start(cmd, true) }

// StartMember starts cmd in the caller's process group, so that a signal sent to the group reaches
// both processes. The methods that send signals do not work on the returned Process, because the
// child is not a group leader.
func StartMember(cmd *exec.Cmd) (*Process, error) { return start(cmd, false) }

// start starts cmd, in a new process group if ownGroup is true, and reaps it in the background.
func start(cmd *exec.Cmd, ownGroup bool) (*Process, error) {
	cmd.SysProcAttr = cmp.Or(cmd.SysProcAttr, new(syscall.SysProcAttr))
	cmd.SysProcAttr.Setpgid = ownGroup
	dieWithParent(cmd.SysProcAttr)
	p := &Process{cmd: cmd, done: make(chan struct{})}
	started := make(chan error)
	go func() {
		// The kernel kills the child when the thread that started it exits, even if the parent
		// process is still running (golang/go #27505), so hold on to this thread until the child
		// exits.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err == nil {
			p.err = cmd.Wait()
			close(p.done)
		}
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	return p, nil
}

// PID returns the process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Done returns a channel that is closed when the process exits.
func (p *Process) Done() <-chan struct{} { return p.done }

// Err returns the result of [exec.Cmd.Wait]. It must not be called until Done is closed.
func (p *Process) Err() error { return p.err }

// State returns the process's exit state. It must not be called until Done is closed.
func (p *Process) State() *os.ProcessState { return p.cmd.ProcessState }

// Ended reports whether the process has exited.
func (p *Process) Ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// Signal sends sig to the child's process group, which includes the processes it started.
func (p *Process) Signal(sig syscall.Signal) error {
	if p.Ended() {
		return fmt.Errorf("process %d exited: %v", p.PID(), p.err)
	}
	if err := syscall.Kill(-p.PID(), sig); err != nil {
		return fmt.Errorf("send %v to process %d: %w", sig, p.PID(), err)
	}
	return nil
}

// signalTimeout limits how long to wait for SIGKILL or SIGSTOP to take effect. Only the kernel can
// delay these signals.
const signalTimeout = 10 * time.Second

// Kill sends SIGKILL and waits for the process to exit. It returns nil if the process has already
// exited.
func (p *Process) Kill(ctx context.Context) error {
	// Signaling a process that is already exiting fails with ESRCH, or with EPERM on macOS.
	failure := p.Signal(syscall.SIGKILL)
	if p.Ended() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, signalTimeout)
	defer cancel()
	select {
	case <-p.done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("process %d is still running after SIGKILL: %w", p.PID(), cmp.Or(failure, ctx.Err()))
	}
}

// Stop sends SIGSTOP and waits for the kernel to suspend the process, which takes a moment.
func (p *Process) Stop(ctx context.Context) error {
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, signalTimeout)
	defer cancel()
	if err := await.Until(ctx, time.Millisecond, func() bool { return isStopped(p.PID()) || p.Ended() }); err != nil {
		return fmt.Errorf("process %d is still running after SIGSTOP: %w", p.PID(), err)
	}
	return p.Signal(0) // fails if the process exited instead
}

// Continue sends SIGCONT to a stopped process.
func (p *Process) Continue(context.Context) error { return p.Signal(syscall.SIGCONT) }
