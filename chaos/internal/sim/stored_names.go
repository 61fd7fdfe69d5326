package sim

import (
	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/spelling"
)

// Only stored results and plans contain the name "none" for a lock, a fault or a guard, and "all" for a
// guard. Flags do not accept these names.

// StoredScheme returns the name of the scheme that a stored name stands for.
func StoredScheme(name string) string { return translateName(name, "none", "no-lock") }

// StoredFault returns the name of the fault that a stored name stands for.
func StoredFault(name string) string { return translateName(name, "none", "no-fault") }

// StoredGuard returns the name of the guard that a stored name stands for.
func StoredGuard(name string) string {
	name = translateName(name, "none", string(chaos.NoGuard))
	return translateName(name, "all", string(chaos.GuardReadsWrites))
}

func translateName(name, stored, current string) string {
	if spelling.Fold(name) == stored {
		return current
	}
	return name
}
