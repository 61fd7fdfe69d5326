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

// A parent that is killed cannot clean up after itself, so folders and containers are labeled with
// the process that owns them, and a later process removes the abandoned ones.

// Owner returns a name for the current process that is unique among running processes, even across
// machines.
func Owner() string { return ownerOf(os.Getpid()) }

func ownerOf(pid int) string {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown"
	}
	return fmt.Sprintf("%s/%d", host, pid)
}

// HasEnded reports whether owner, a name returned by [Owner], identifies a process that ran on this
// machine and has exited.
func HasEnded(owner string) bool {
	pid, err := strconv.Atoi(owner[strings.LastIndexByte(owner, '/')+1:])
	return err == nil && owner == ownerOf(pid) && PIDHasEnded(pid)
}

// PIDHasEnded reports whether no running process has the given ID. On Linux, a zombie, which keeps
// its ID until its parent reaps it, does not count as running.
func PIDHasEnded(pid int) bool {
	return errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) || isZombie(pid)
}

const (
	dirPrefix = "quorumlock-"
	ownerFile = "owner" // file in each temporary folder that identifies its owner
)

// TempDir creates a temporary folder owned by the current process. The caller is responsible for
// removing it.
func TempDir() (string, error) { return TempDirIn("") }

// TempDirIn is like [TempDir] but creates the folder in parent, which must be either the user's
// home folder or "" for the default location.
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

// RemoveAbandonedDirs removes folders created by [TempDir] or [TempDirIn] whose owners have exited.
func RemoveAbandonedDirs() error {
	files, err := filepath.Glob(filepath.Join(os.TempDir(), dirPrefix+"*", ownerFile))
	if home, homeErr := os.UserHomeDir(); homeErr == nil {
		// Ignore the error, because the home path may not be a valid pattern.
		inHome, _ := filepath.Glob(filepath.Join(home, dirPrefix+"*", ownerFile))
		files = append(files, inHome...)
	}
	for _, file := range files {
		if owner, readErr := os.ReadFile(file); readErr == nil && HasEnded(string(owner)) {
			err = errors.Join(err, os.RemoveAll(filepath.Dir(file)))
		}
	}
	return err
}
