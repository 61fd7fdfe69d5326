package dial

import (
	"errors"
	"syscall"
)

// winsock maps syscall constants to the codes that sockets return on Windows, where the constants
// are made-up values that match no real error. No other system uses codes this large.
var winsock = map[syscall.Errno]syscall.Errno{
	syscall.EAFNOSUPPORT:  10047,
	syscall.EADDRINUSE:    10048,
	syscall.EADDRNOTAVAIL: 10049,
	syscall.ENETUNREACH:   10051,
	syscall.ECONNREFUSED:  10061,
}

// IsErrno reports whether the socket error err matches any of causes. Unlike [errors.Is], it also
// works on Windows.
func IsErrno(err error, causes ...syscall.Errno) bool {
	for _, cause := range causes {
		if errors.Is(err, cause) || errors.Is(err, winsock[cause]) {
			return true
		}
	}
	return false
}
