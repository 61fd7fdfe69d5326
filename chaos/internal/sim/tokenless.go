package sim

import (
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
)

// LacksTokenFor reports whether guard checks tokens that the named built-in lock does not issue,
// so that it accepts every operation. Any token stops a late write, so the search's expectations tell.
func LacksTokenFor(scheme string, guard chaos.Guard) bool {
	base, _, _ := strings.Cut(scheme, "/")
	return guard.UsesTokens() && Expected(base, "late-write", chaos.GuardReadsWrites) == chaos.Breaks
}

// TokenlessNote returns a sentence for the reader of a run in which [LacksTokenFor] is true, and ""
// for other runs.
func TokenlessNote(scheme string, guard chaos.Guard) string {
	if !LacksTokenFor(scheme, guard) {
		return ""
	}
	return "The lock " + scheme + " has no token, so a guard that checks tokens refuses nothing."
}
