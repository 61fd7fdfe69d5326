package dial

import (
	"errors"
	"syscall"
)

// winsock has the codes that a socket returns on Windows. There, the constants of package syscall
// are invented values that match no real error. No other system has codes this large.
var winsock = map[syscall.Errno]syscall.Errno{
	syscall.EAFNOSUPPORT:  10047,
	syscall.EADDRINUSE:    10048,
	syscall.EADDRNOTAVAIL: 10049,
	syscall.ENETUNREACH:   10051,
	syscall.ECONNREFUSED:  10061,
}

// IsErrno reports whether the error of a socket has one of these causes, even on Windows.
func IsErrno(err error, causes ...syscall.Errno) bool {
	for _, cause := range causes {
		if errors.Is(err, cause) || errors.Is(err, winsock[cause]) {
			return true
		}
	}
	return false
}
