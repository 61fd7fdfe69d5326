package report

import (
	"cmp"
	"slices"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// minorityDown is the scenario that kills masters until only a quorum remains.
const minorityDown = "minority-down"

// conclusion returns the sentences shown above the overview table. Each appears only if the run
// supports it.
func (r Results) conclusion() string {
	redlock, _ := schemes.ByName(r.sizedName(fiveMasters))
	where := textIf(redlock.Masters > 1, ", on one server or "+numberWord(redlock.Masters))
	benefit := "does not stop the locking"
	if r.onlyRedlockSurvivesADeath() {
		benefit = "neither stops the locking nor gives two holders"
	}
	return english.Sentences(
		textIf(r.lockAloneFails(), "A lock alone can lose updates"+where+"."),
		textIf(r.fencingAlwaysHelps(), "Fencing stops that."),
		textIf(r.onlyRedlockStaysAvailable(), "With Redlock, one server's death "+benefit+"."),
	)
}

const adviceTitle = "Which should you use?"

// A recommendation is one item in the list of advice that follows the overview table.
type recommendation struct {
	Case   string // the opening words, shown in bold; "" for a warning
	Advice string
	brief  string // if set, replaces both in a terminal
}

func (a recommendation) String() string { return english.Sentences(a.Case, a.Advice) }

// recommendations draws conclusions from the overview table without restating it. A recommendation
// appears only if the cells it depends on are in the table and no other cell for the same scenarios
// contradicts it. If this project's tokens unexpectedly failed to protect the data, a warning
// replaces the recommendation about data.
func (r Results) recommendations() (all []recommendation) {
	if r.lockAloneFails() {
		const oneDatabase = "If all the data is in one database,"
		all = append(all, recommendation{
			Case:   oneDatabase,
			Advice: "you need no Redis. A conditional update or the database's own lock is simpler.",
			brief:  oneDatabase + " use its own lock. You need no Redis.",
		})
		const canWait = "If the work can wait for a repair or failover, or safely run without the lock,"
		all = append(all, recommendation{
			Case: canWait,
			Advice: "one Redis is enough, including a managed one. " +
				"But a failover can give two holders, even after a mere partition.",
			brief: canWait + " one Redis is enough. But any failover can give two holders.",
		})
	}
	if r.onlyRedlockStaysAvailable() {
		mustContinue := "If a server's death must not stop locking" +
			textIf(r.onlyRedlockSurvivesADeath(), " or give two holders") + ","
		all = append(all, recommendation{
			Case: mustContinue,
			Advice: english.Sentences("use Redlock, without replicas.",
				textIf(r.liveCell(minorityDown, r.sizedName(fiveMasters), chaos.NoGuard).held(),
					"Three masters tolerate one server down, and five tolerate two."),
				"A partition then gives no second holder."),
			brief: mustContinue + " use Redlock.",
		})
	}
	if failed := r.unexpectedCorruption(); len(failed) > 0 {
		warning := "This project's tokens did not protect the data in " + english.List(failed) + "."
		all = append(all, recommendation{Advice: warning})
	} else if r.fencingHelps() {
		all = append(all, r.guardRecommendation())
	}
	if r.lockAloneFails() {
		all = append(all, recommendation{
			Case:   "If the work cannot be fenced,",
			Advice: "like sending an email, make it idempotent.",
		})
	}
	return all
}

// guardRecommendation recommends fencing, and also optimistic locking if it protected the data in
// every row of the overview table.
func (r Results) guardRecommendation() recommendation {
	const (
		corrupts = "If two holders could corrupt data, rather than just waste work,"
		refuse   = "also make the database refuse one of them."
	)
	versionHelps := every(r.rows(), func(row overview.Row) bool {
		return r.always(Cell.held, chaos.GuardCAS, row.Scenario)
	})
	if !versionHelps {
		return recommendation{Case: corrupts, Advice: refuse + " Use fencing."}
	}
	return recommendation{
		Case: corrupts,
		Advice: refuse + " For a single row, use optimistic locking (UPDATE ... WHERE version = 7), " +
			"which lost no update under the same faults. For several rows, use fencing.",
		brief: "If two holders could corrupt data, " + refuse +
			" For a single row, use optimistic locking. For several rows, use fencing.",
	}
}

// answer returns the recommendations as plain text.
func (r Results) answer() (texts []string) {
	for _, a := range r.recommendations() {
		texts = append(texts, a.String())
	}
	return texts
}

func (r Results) lockAloneFails() bool { return r.always(Cell.corrupted, chaos.NoGuard, "gc-pause") }

func (r Results) fencingHelps() bool {
	return r.lockAloneFails() && r.always(Cell.held, chaos.GuardReadsWrites, "gc-pause")
}

// fencingAlwaysHelps reports whether no run with this project's tokens contradicts fencingHelps.
func (r Results) fencingAlwaysHelps() bool {
	return r.fencingHelps() && len(r.unexpectedCorruption()) == 0 && r.tokenNote() != sameTokenAccepted
}

func (r Results) onlyRedlockStaysAvailable() bool {
	return r.always(Cell.held, chaos.NoGuard, overview.ServerDown) &&
		Cell{Scheme: r.sizedName(fiveMasters)}.hasSpareMaster()
}

func (r Results) onlyRedlockSurvivesADeath() bool {
	return r.cellOrSimulated(overview.ServerDies, oneMaster, chaos.NoGuard).corrupted() &&
		r.cellOrSimulated(overview.ServerDies, r.sizedName(fiveMasters), chaos.NoGuard).held()
}

// always reports whether the predicate is true of the overview cells for the given scenario and
// guard, and also of every other conclusive run of that combination with this project's client, on
// any number of masters and any resource.
func (r Results) always(pred func(Cell) bool, guard chaos.Guard, scenario string) bool {
	all := r.decided(guard, func(c Cell) bool {
		return c.World == Live && c.subject() == scenario && ownClient(c)
	})
	one := r.cellOrSimulated(scenario, oneMaster, guard)
	five := r.cellOrSimulated(scenario, r.sizedName(fiveMasters), guard)
	return every(append(all, one, five), pred)
}

// unexpectedCorruption returns the scenarios and faults in which this project's tokens failed to
// protect the data. It excludes the runs with bare tokens that are known to lose an update.
func (r Results) unexpectedCorruption() (faults []string) {
	for _, c := range r.decided(chaos.GuardReadsWrites, ownClient) {
		if c.corrupted() && !breaksFencing(c.Fault) && !c.predatesHolders() {
			faults = appendUnique(faults, c.Fault)
		}
	}
	slices.Sort(faults)
	return faults
}

// breaksFencing reports whether the named scenario or simulated fault is expected to break
// Redlock's fencing tokens.
func breaksFencing(name string) bool {
	scenario, _ := scenarios.ByName(name)
	live := scenario.Expect[fiveMasters][chaos.GuardReadsWrites]
	simulated := sim.Expected(fiveMasters, name, chaos.GuardReadsWrites)
	return cmp.Or(live, simulated) == chaos.Breaks
}

// decided returns the conclusive Live and Sim cells that use guard and satisfy match.
func (r Results) decided(guard chaos.Guard, match func(Cell) bool) []Cell {
	cells := slices.Concat(r.In(Live).Cells, r.In(Sim).Cells)
	return slices.DeleteFunc(cells, func(c Cell) bool {
		return c.Guard != guard || !c.decided() || !match(c)
	})
}

// liveCell returns the Live cell for a scenario, scheme and guard, or the zero Cell if there is
// none.
func (r Results) liveCell(scenario, scheme string, guard chaos.Guard) Cell {
	for _, c := range r.Cells {
		if c.World == Live && c.Fault == scenario && c.Scheme == scheme && c.Guard == guard {
			return c
		}
	}
	return Cell{}
}

// ownClient reports whether c tests this project's client, the only lock that both guarantees a
// validity period and supports waiting.
func ownClient(c Cell) bool {
	s, _ := schemes.ByName(c.Scheme)
	return s.Validity != nil && s.Waits
}

// corrupted reports whether data was corrupted. A cell can also break without corruption, for
// example because of an out-of-order token.
func (c Cell) corrupted() bool { return c.broke() && c.Corruptions+c.Repeated > 0 }

func every[T any](all []T, pred func(T) bool) bool {
	return !slices.ContainsFunc(all, func(item T) bool { return !pred(item) })
}
