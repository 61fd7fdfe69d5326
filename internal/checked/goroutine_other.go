//go:build checkmutex && !amd64

package checked

import (
	"runtime"
	"strconv"
	"strings"
)

// goroutine returns the current goroutine's ID, parsed from a stack trace header such as "goroutine
// 7 [running]".
func goroutine() uintptr {
	var stack [32]byte
	n, _ := strconv.ParseUint(strings.Fields(string(stack[:runtime.Stack(stack[:], false)]))[1], 10, 64)
	return uintptr(n)
}
