package clock

import (
	"syscall"
	"time"
	"unsafe"
)

// clockBoottime is the CLOCK_BOOTTIME ID for clock_gettime(2), available since Linux 2.6.39.
const clockBoottime = 7

// bootTime returns the time since boot, including time spent suspended. ok is false if the kernel
// or a seccomp filter rejects the call.
func bootTime() (boot time.Duration, ok bool) {
	var now syscall.Timespec
	// The call never blocks, so there is no need to notify the scheduler.
	_, _, errno := syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockBoottime, uintptr(unsafe.Pointer(&now)), 0)
	return time.Duration(now.Nano()), errno == 0
}
