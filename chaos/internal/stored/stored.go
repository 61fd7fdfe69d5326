// Package stored translates the names that only stored results and plans contain: "none" for a
// lock, a fault or a guard, and "all" for a guard. Flags do not accept these names.
package stored

import (
	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/spelling"
)

// Scheme returns the name of the scheme that a stored name stands for.
func Scheme(name string) string { return replace(name, "none", "no-lock") }

// Fault returns the name of the fault that a stored name stands for.
func Fault(name string) string { return replace(name, "none", "no-fault") }

// Guard returns the name of the guard that a stored name stands for.
func Guard(name string) string {
	name = replace(name, "none", string(chaos.NoGuard))
	return replace(name, "all", string(chaos.GuardReadsWrites))
}

func replace(name, stored, current string) string {
	if spelling.Fold(name) == stored {
		return current
	}
	return name
}
