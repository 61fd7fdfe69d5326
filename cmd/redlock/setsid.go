package main

import (
	"path/filepath"
	"slices"
	"strings"
)

// launchers lists the programs that run the rest of their arguments as a command, each with its
// options that take the next argument as their value.
var launchers = map[string][]string{
	"chrt":    nil,
	"env":     {"-u", "--unset", "-C", "--chdir"},
	"ionice":  {"-c", "--class", "-n", "--classdata"},
	"nice":    {"-n", "--adjustment"},
	"nohup":   nil,
	"setsid":  nil,
	"stdbuf":  {"-i", "--input", "-o", "--output", "-e", "--error"},
	"taskset": nil,
}

// detaches reports whether a command line runs its program through setsid without --wait. The
// command leads a process group, and such a process cannot start a session. So setsid forks, and
// exits without the program's status.
func detaches(args []string) bool {
	for len(args) > 0 {
		name := filepath.Base(args[0])
		withValue, isLauncher := launchers[name]
		if !isLauncher {
			return false
		}
		waits := false
		for args = args[1:]; len(args) > 0 && isSetting(name, args[0]); args = args[1:] {
			waits = waits || isWaitOption(args[0])
			if slices.Contains(withValue, args[0]) && len(args) > 1 {
				args = args[1:]
			}
		}
		if name == "setsid" && !waits && len(args) > 0 {
			return true
		}
	}
	return false
}

// isSetting reports whether arg is meant for the launcher itself.
func isSetting(launcher, arg string) bool {
	switch {
	case strings.HasPrefix(arg, "-"):
		return true
	case launcher == "chrt" || launcher == "taskset": // a priority, a mask or a list of CPUs
		return strings.Trim(arg, "0123456789abcdefABCDEFx,:-") == ""
	}
	return launcher == "env" && strings.Contains(arg, "=")
}

// isWaitOption reports whether an option of setsid is --wait, an abbreviation of it, or a group of
// letters such as -fw. No other option of setsid contains that letter.
func isWaitOption(option string) bool { return strings.Contains(option, "w") }
