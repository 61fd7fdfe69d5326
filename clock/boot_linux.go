package clock

import (
	"syscall"
	"time"
	"unsafe"
)

// clockBoottime is CLOCK_BOOTTIME of clock_gettime(2), in Linux since 2.6.39.
const clockBoottime = 7

// bootTime returns the time since the machine was started, including suspend. ok is false if the
// kernel or a seccomp filter refuses the call.
func bootTime() (boot time.Duration, ok bool) {
	var now syscall.Timespec
	// The call never blocks, so the scheduler does not need to know of it.
	_, _, errno := syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockBoottime, uintptr(unsafe.Pointer(&now)), 0)
	return time.Duration(now.Nano()), errno == 0
}
