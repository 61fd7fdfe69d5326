//go:build checkmutex && !amd64

package checked

import "github.com/quorumlock/quorumlock/internal/introspect"

// goroutine returns the current goroutine's ID.
func goroutine() uintptr { return uintptr(introspect.GoroutineID()) }
