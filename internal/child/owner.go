//go:build unix

package child

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// A parent that is killed cannot clean up. So folders and containers carry the name of the process that owns them, and a
// later process removes them.

// Owner returns a name for this process that no other running process has, on this machine or another.
func Owner() string { return ownerOf(os.Getpid()) }

func ownerOf(pid int) string {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown"
	}
	return fmt.Sprintf("%s/%d", host, pid)
}

// HasEnded reports whether an owner was a process of this machine that has ended.
func HasEnded(owner string) bool {
	pid, err := strconv.Atoi(owner[strings.LastIndexByte(owner, '/')+1:])
	return err == nil && owner == ownerOf(pid) && PIDHasEnded(pid)
}

// PIDHasEnded reports whether no process with this ID runs. A process that has ended keeps its ID until its parent has waited for it.
func PIDHasEnded(pid int) bool {
	return errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) || isZombie(pid)
}

const (
	dirPrefix = "quorumlock-"
	ownerFile = "owner" // in each such folder, with the name of its owner
)

// TempDir creates a temporary folder that this process owns. The caller removes it.
func TempDir() (string, error) { return TempDirIn("") }

// TempDirIn is TempDir in the user's home folder or, if parent is "", in the usual place.
func TempDirIn(parent string) (string, error) {
	dir, err := os.MkdirTemp(parent, dirPrefix)
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, ownerFile), []byte(Owner()), 0o600)
	}
	if err != nil {
		return "", fmt.Errorf("create a temporary folder: %w", err)
	}
	return dir, nil
}

// RemoveAbandonedDirs removes the folders that TempDir and TempDirIn created for processes that have ended.
func RemoveAbandonedDirs() error {
	files, err := filepath.Glob(filepath.Join(os.TempDir(), dirPrefix+"*", ownerFile))
	if home, noHome := os.UserHomeDir(); noHome == nil {
		inHome, _ := filepath.Glob(filepath.Join(home, dirPrefix+"*", ownerFile)) // the name of a home need not be a valid pattern
		files = append(files, inHome...)
	}
	for _, file := range files {
		if owner, readErr := os.ReadFile(file); readErr == nil && HasEnded(string(owner)) {
			err = errors.Join(err, os.RemoveAll(filepath.Dir(file)))
		}
	}
	return err
}
