// Package tokenless recognizes the harness's locks that have no fencing token.
package tokenless

import (
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// Defeats reports whether guard checks tokens that the named built-in lock does not issue, so that
// it accepts every operation. Any token stops a late write, so the search's expectations tell.
func Defeats(scheme string, guard chaos.Guard) bool {
	base, _, _ := strings.Cut(scheme, "/")
	return guard.UsesTokens() && sim.Expected(base, "late-write", chaos.GuardReadsWrites) == chaos.Breaks
}

// Note returns a sentence for the reader of a run in which [Defeats] is true, and "" for other runs.
func Note(scheme string, guard chaos.Guard) string {
	if !Defeats(scheme, guard) {
		return ""
	}
	return "The lock " + scheme + " has no token, so a guard that checks tokens refuses nothing."
}
