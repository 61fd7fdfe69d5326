package job

import (
	"errors"
	"os"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
)

// UserSignals is empty: Windows has no such signals.
var UserSignals []os.Signal

// system holds the Windows-specific state of a Job, which is backed by a job object. Windows
// terminates every process in the job object when either the command or this process exits, even if
// this process is killed.
type system struct {
	pid    int
	handle windows.Handle
	timer  *time.Timer

	mu             sync.Mutex
	killed, closed bool
}

// Start starts a job.
func Start(spec Spec) (*Job, error) {
	job, err := newJobObject()
	if err != nil {
		return nil, err
	}
	j, cmd := newJob(), spec.Cmd
	// Start the command suspended, so that it cannot spawn a process before it is assigned to the
	// job object.
	cmd.SysProcAttr = &windows.SysProcAttr{CreationFlags: windows.CREATE_SUSPENDED | windows.CREATE_NEW_PROCESS_GROUP}
	if err := cmd.Start(); err != nil {
		windows.CloseHandle(job)
		return nil, err
	}
	var assigned error
	err = cmd.Process.WithHandle(func(process uintptr) {
		assigned = windows.AssignProcessToJobObject(job, windows.Handle(process))
	})
	if err = errors.Join(err, assigned); err == nil {
		err = resume(uint32(cmd.Process.Pid))
	}
	if err != nil {
		cmd.Process.Kill()
		cmd.Wait()
		windows.CloseHandle(job)
		return nil, err
	}
	j.pid, j.handle = cmd.Process.Pid, job
	j.timer = time.AfterFunc(spec.KillAfter, j.kill)
	j.Signal, j.KillAfter = j.interrupt, func(d time.Duration) { j.timer.Reset(d) }
	j.TerminateCommand = func() { j.interrupt(os.Interrupt) }
	go func() {
		cmd.Wait()
		j.mu.Lock()
		defer j.mu.Unlock()
		j.closed = true
		windows.CloseHandle(job)
		j.Done <- Result{Status: cmd.ProcessState.ExitCode(), Killed: j.killed}
	}()
	return j, nil
}

// newJobObject returns a job object whose processes are terminated when its handle is closed.
func newJobObject() (windows.Handle, error) {
	job, err := windows.CreateJobObject(nil, nil)
	if err != nil {
		return 0, err
	}
	var limits windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION
	limits.BasicLimitInformation.LimitFlags = windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE
	_, err = windows.SetInformationJobObject(job, windows.JobObjectExtendedLimitInformation,
		uintptr(unsafe.Pointer(&limits)), uint32(unsafe.Sizeof(limits)))
	if err != nil {
		windows.CloseHandle(job)
		return 0, err
	}
	return job, nil
}

// resume resumes a process that was created suspended and therefore has a single thread.
func resume(pid uint32) error {
	threads, err := windows.CreateToolhelp32Snapshot(windows.TH32CS_SNAPTHREAD, 0)
	if err != nil {
		return err
	}
	defer windows.CloseHandle(threads)
	entry := windows.ThreadEntry32{Size: uint32(unsafe.Sizeof(windows.ThreadEntry32{}))}
	for err = windows.Thread32First(threads, &entry); err == nil; err = windows.Thread32Next(threads, &entry) {
		if entry.OwnerProcessID != pid {
			continue
		}
		thread, err := windows.OpenThread(windows.THREAD_SUSPEND_RESUME, false, entry.ThreadID)
		if err != nil {
			return err
		}
		defer windows.CloseHandle(thread)
		_, err = windows.ResumeThread(thread)
		return err
	}
	return err
}

// interrupt asks all processes to exit by sending Ctrl-Break. Programs without a console do not
// receive it.
func (j *Job) interrupt(os.Signal) {
	windows.GenerateConsoleCtrlEvent(windows.CTRL_BREAK_EVENT, uint32(j.pid))
}

func (j *Job) kill() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.killed = true
	if !j.closed {
		windows.TerminateJobObject(j.handle, signalStatus+uint32(windows.SIGKILL))
	}
}

// CollectOrphans does nothing, because Windows has no zombies.
func CollectOrphans() {}
