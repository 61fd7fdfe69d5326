//go:build unix && !linux

package fence

import (
	"os"
	"syscall"
	"time"
)

func touch(path string) { os.Chtimes(path, time.Now(), time.Now()) }

// copyACL does nothing, because the standard library has no ACL support on these systems.
func copyACL(*os.File, string, *syscall.Stat_t, *syscall.Stat_t) (copied bool, err error) {
	return false, nil
}
