//go:build unix

// Package child starts processes that never outlive their parent, and removes the folders of parents that were killed.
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

// Process is a child process. Start gives it a process group of its own, so that Ctrl-C reaches only the parent, which ends its
// children in its own order. On Linux the kernel kills the child when the parent ends, even if the parent is killed.
type Process struct {
	cmd  *exec.Cmd
	done chan struct{} // closed when the process has ended and was waited for
	err  error         // the result of waiting for it; valid when done is closed
}

// Start starts cmd. It keeps the attributes of cmd.SysProcAttr and adds its own.
func Start(cmd *exec.Cmd) (*Process, error) { return start(cmd, true) }

// StartMember starts cmd in the process group of this process, so that a signal to the group reaches both. The methods that send
// signals do not work, because the group is not the child's.
func StartMember(cmd *exec.Cmd) (*Process, error) { return start(cmd, false) }

func start(cmd *exec.Cmd, ownGroup bool) (*Process, error) {
	cmd.SysProcAttr = cmp.Or(cmd.SysProcAttr, new(syscall.SysProcAttr))
	cmd.SysProcAttr.Setpgid = ownGroup
	dieWithParent(cmd.SysProcAttr)
	p := &Process{cmd: cmd, done: make(chan struct{})}
	started := make(chan error)
	go func() {
		// The kernel kills the child when the thread that started it ends, even if the parent lives on (golang/go #27505).
		// So this goroutine keeps its thread until the child has ended.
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

// Done returns a channel that is closed when the process has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// Err returns how the process ended. Call it when Done is closed.
func (p *Process) Err() error { return p.err }

// State returns the exit state of the process. Call it when Done is closed.
func (p *Process) State() *os.ProcessState { return p.cmd.ProcessState }

// Ended reports whether the process has ended.
func (p *Process) Ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// Signal sends a signal to the process and to the processes that it has started.
func (p *Process) Signal(sig syscall.Signal) error {
	if p.Ended() {
		return fmt.Errorf("process %d has ended: %v", p.PID(), p.err)
	}
	if err := syscall.Kill(-p.PID(), sig); err != nil {
		return fmt.Errorf("send %v to process %d: %w", sig, p.PID(), err)
	}
	return nil
}

// signalTimeout bounds the wait for the effect of SIGKILL and SIGSTOP. Only the kernel can delay them.
const signalTimeout = 10 * time.Second

// Kill sends SIGKILL and returns when the process has ended. It returns nil if the process had ended before.
func (p *Process) Kill(ctx context.Context) error {
	// The signal fails for a process that is just ending: with ESRCH, or with EPERM on macOS.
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
		return fmt.Errorf("process %d still runs after SIGKILL: %w", p.PID(), cmp.Or(failure, ctx.Err()))
	}
}

// Stop sends SIGSTOP and returns when the kernel has stopped the process, which happens a moment later.
func (p *Process) Stop(ctx context.Context) error {
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, signalTimeout)
	defer cancel()
	if err := await.Until(ctx, time.Millisecond, func() bool { return isStopped(p.PID()) || p.Ended() }); err != nil {
		return fmt.Errorf("process %d still runs after SIGSTOP: %w", p.PID(), err)
	}
	return p.Signal(0) // fails if it has ended
}

// Continue sends SIGCONT to a stopped process.
func (p *Process) Continue(context.Context) error { return p.Signal(syscall.SIGCONT) }
