package report

import (
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
)

const (
	fixMajority = "ask all masters at once, each with a timeout much shorter than the lease, and grant the lock only if a majority agrees"
	fixSet      = "set the key and its expiry in one command (SET key value NX PX ttl), and grant the lock only if that succeeded"
)

// fixes maps each scenario that a correct lock survives to the fix for the bug that it usually
// exposes.
var fixes = map[string]string{
	"pause-in-acquire": "measure the lease from before the request, not from the reply, and refuse a grant that arrives after the lease has expired",
	"split-release":    "give each grant a random value, and use a single script to check that value and delete the key",
	"late-extend":      "give each grant a random value, and use a single script to check that value and call PEXPIRE, returning an error on a mismatch",
	"reviving-extend":  "make an extension fail if the key is missing; the client must then acquire the lock and read again",
	"suspend":          "compute the remaining time on each call, using a clock that keeps running during a suspend (CLOCK_BOOTTIME)",
	"delayed-restart":  "have the client expire its lease using its own clock, even if no master replies",
	"clock-back":       "give the key a relative expiry (PX), and let only the master decide when it has expired",

	"setnx-crash":           fixSet,
	"crash-aof":             fixSet,
	"commit-before-release": fixSet,

	"server-down":          fixMajority,
	"server-dies":          fixMajority,
	"minority-down":        fixMajority,
	"majority-down":        fixMajority,
	"majority-hangs":       fixMajority,
	"leader-killed":        fixMajority,
	"leader-hangs":         fixMajority,
	"partition-asymmetric": fixMajority,
}

// fixAdvice returns a sentence explaining how to fix the locks that broke in a scenario. Advice is
// available only for locks on Redis.
func (r Results) fixAdvice(g grid, scenario string, broken groups) string {
	var advice []string
	for _, group := range broken {
		for _, lock := range group.Names {
			fix := fixes[scenario]
			if mistake := g.cells[gridKey{scenario, lock, chaos.NoGuard}].Mistake; mistake != nil {
				fix = mistake.Mend
			}
			if fix != "" && r.system(lock) == systemNames[redis] {
				advice = appendUnique(advice, fix)
			}
		}
	}
	return textIf(len(advice) > 0, " To fix it, "+strings.Join(advice, "; ")+".")
}
