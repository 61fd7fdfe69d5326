package main

import (
	"path/filepath"
	"strings"
)

// detaches reports whether the command is setsid without --wait, which forks and exits without its
// program's status. Refusing it works on every system. If setsid is hidden behind another program,
// only the keeper on Linux can recover the status; see package job.
func detaches(args []string) bool {
	if len(args) == 0 || filepath.Base(args[0]) != "setsid" {
		return false
	}
	for _, arg := range args[1:] {
		switch {
		case !strings.HasPrefix(arg, "-"): // the program
			return true
		case strings.Contains(arg, "w"): // --wait or -fw; no other option contains that letter
			return false
		}
	}
	return false
}
