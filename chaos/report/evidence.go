package report

import (
	"fmt"
	"slices"

	"github.com/quorumlock/quorumlock/chaos"
)

// evidence returns what the run shows beyond the table.
func (r Results) evidence() string {
	return sentences(r.tokenHelps(), r.notCounted(), r.mailedTwice(), r.usualLockDiffers())
}

// tokenHelps reports how often five masters broke, without and with a check of the token.
func (r Results) tokenHelps() string {
	live := r.In(Live)
	alone, checked := live.ofRedlock(chaos.NoGuard), live.ofRedlock(chaos.GuardReadsWrites)
	unchecked := slices.DeleteFunc(alone.brokeIn(), func(scenario string) bool { return slices.Contains(checked.subjects(), scenario) })
	played, searched := checked.brokeIn(), r.In(Sim).ofRedlock(chaos.GuardReadsWrites).brokeIn()
	count := func(runs Results) string {
		return fmt.Sprintf("%d of %s", len(runs.brokeIn()), plural(len(runs.subjects()), "scenario"))
	}
	var text string
	if len(alone.Cells) > 0 {
		text = "When the resource checked nothing, Redlock on five masters broke in " + count(alone) + "."
	}
	if len(checked.Cells) > 0 {
		text += " With the token checked on each read and write, Redlock broke in " + count(checked) + "."
	}
	if len(played) > 0 {
		text += " The check did not help in " + enumerate(played) + "."
	}
	if len(searched) > 0 {
		text += " In the simulation, Redlock broke despite the check under " + enumerate(searched) + "."
	}
	if len(unchecked) > 0 {
		text += fmt.Sprintf(" The run has no result with the check for %d of the scenarios that broke without it.", len(unchecked))
	}
	return sentences(text)
}

// notCounted reports the scenarios that are in neither count of tokenHelps.
func (r Results) notCounted() string {
	live := r.In(Live)
	counted := slices.Concat(live.ofRedlock(chaos.NoGuard).subjects(), live.ofRedlock(chaos.GuardReadsWrites).subjects())
	var ofOthers, undecided []string
	for _, c := range live.Cells {
		if c.Scheme == five && !c.decided() {
			undecided = appendNew(undecided, c.subject())
		}
	}
	for _, scenario := range live.subjects() {
		if !slices.Contains(counted, scenario) && !slices.Contains(undecided, scenario) {
			ofOthers = append(ofOthers, scenario)
		}
	}
	return when(len(counted) > 0, sentences(
		when(len(ofOthers) > 0, "The counts leave out "+plural(len(ofOthers), "scenario")+" for other locks or settings."),
		when(len(undecided) > 0, "In "+plural(len(undecided), "scenario")+", a run of Redlock gave no result.")))
}

// ofRedlock returns the conclusive cells of five masters with a guard.
func (r Results) ofRedlock(guard chaos.Guard) Results {
	return Results{Cells: r.decided(guard, func(c Cell) bool { return c.Scheme == five })}
}

// brokeIn returns the scenarios and faults with a break, on any resource.
func (r Results) brokeIn() []string {
	r.Cells = slices.DeleteFunc(slices.Clone(r.Cells), func(c Cell) bool { return !c.broke() })
	return r.subjects()
}

// usualLockDiffers reports where the lock that most users of one Redis have did worse than the
// table's, which has the same one server. So the number of servers is not the cause.
func (r Results) usualLockDiffers() string {
	worse := func(scenario string, guard chaos.Guard) bool {
		return r.played(scenario, base, guard).damaged() && r.played(scenario, one, guard).held()
	}
	causes := sentences(
		when(worse("pause-in-acquire", chaos.NoGuard),
			"It lost an update after a pause while acquiring, because it does not check the elapsed time."),
		when(worse("crash-no-persistence", chaos.GuardReadsWrites),
			"It lost an update despite fencing after an empty restart, because its tokens come from a counter (INCR) that starts again."))
	return when(causes != "", "In the first table, one Redis means this project's client on one server. "+
		"The usual lock on one Redis (SET NX) did worse. "+causes)
}
