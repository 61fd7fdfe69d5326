//go:build checkmutex

package checked

// goroutine returns a number that no other running goroutine has: the address of its record in the
// runtime. The portable way formats the whole stack, which takes far longer than all else that a
// test does.
func goroutine() uintptr
