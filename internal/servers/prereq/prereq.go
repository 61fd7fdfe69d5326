// Package prereq suggests commands that the current user can run to satisfy the harness's missing
// prerequisites.
package prereq

import (
	"os"
	"os/exec"
	"runtime"
	"strings"
)

// An Error is an error with a suggested fix. Its message is a short phrase describing the cause.
type Error struct {
	error
	Command string // command that fixes the problem, or "" if there is none
}

// With wraps err in an [*Error] that suggests command as the fix.
func With(err error, command string) error { return &Error{err, command} }

func (e *Error) Unwrap() error { return e.error }

// A Package is a program that a package manager can install.
type Package int

// The packages that [Install] supports.
const (
	Redis Package = iota
	Compiler
)

// managers lists the known package managers and the name each one uses for a Package.
var managers = []struct {
	command  string
	packages [2]string
}{
	{"apt-get install", [2]string{"redis-server", "build-essential"}},
	{"dnf install", [2]string{"redis", "gcc"}},
	{"pacman -S", [2]string{"valkey", "gcc"}},
	{"zypper install", [2]string{"redis", "gcc"}},
	{"apk add", [2]string{"redis", "build-base"}},
}

// Install returns the command that installs p on this machine, or "" if no known package manager is
// available. On macOS, it suggests Homebrew or Xcode's tools without checking for them.
func Install(p Package) string {
	if runtime.GOOS == "darwin" {
		return [2]string{"brew install redis", "xcode-select --install"}[p]
	}
	for _, m := range managers {
		if program, _, _ := strings.Cut(m.command, " "); Find(program, "/usr/bin/"+program) != "" {
			return AsRoot(m.command + " " + m.packages[p])
		}
	}
	return ""
}

// Find returns the path of the first program in the list that is installed, or "" if none is.
func Find(programs ...string) string {
	for _, program := range programs {
		if path, err := exec.LookPath(program); err == nil {
			return path
		}
	}
	return ""
}

// AsRoot prefixes command with sudo unless the current user is root.
func AsRoot(command string) string {
	if os.Getuid() == 0 {
		return command
	}
	return "sudo " + command
}
