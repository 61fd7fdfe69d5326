package report

import (
	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
)

// evidence describes findings that the overview table does not show.
func (r Results) evidence() string { return english.Sentences(r.mailedTwice(), r.plainLockFailures()) }

// plainLockFailures describes where a plain SET NX lock, the most common choice on a single Redis,
// did worse than the single-server lock in the overview table. Both use one server, so the number
// of servers cannot explain the difference.
func (r Results) plainLockFailures() string {
	worse := func(scenario string, guard chaos.Guard) bool {
		return r.liveCell(scenario, plainLock, guard).corrupted() && r.liveCell(scenario, oneMaster, guard).held()
	}
	causes := english.Sentences(
		textIf(worse(pauseInAcquire, chaos.NoGuard),
			"It lost an update after a pause while acquiring, because it does not check the elapsed time."),
		textIf(worse("crash-no-persistence", chaos.GuardReadsWrites),
			"It lost an update despite fencing after an empty restart, because its tokens come from a counter (INCR) that restarts from zero."))
	return textIf(causes != "", "A plain SET NX lock did worse than quorumlock on one server. "+causes)
}
