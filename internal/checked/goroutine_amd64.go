//go:build checkmutex

package checked

// goroutine returns an ID that is unique among running goroutines: the address of the runtime's g
// struct. The portable implementation formats a full stack trace, which would dominate test time.
func goroutine() uintptr
