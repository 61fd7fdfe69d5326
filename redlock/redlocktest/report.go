package redlocktest

import (
	"cmp"
	"fmt"
	"slices"
)

// On a busy machine, a timeout in the code under test can add an unplanned fault to any run, so a
// single failing run does not fail the test. However, the test passes only if replays clear every
// such run.
const (
	replaysToClear = 3  // replays that must reach the fault and produce a correct outcome
	maxAttempts    = 12 // maximum attempts to run one schedule
)

// isBroken reports whether r produced an incorrect outcome. A run that never reached its fault
// executed only one call, so it is trivially serial.
func (e *explorer) isBroken(r *run) bool { return r.reached && e.verdict(r) != "" }

// report describes the shortest failing schedule that is not cleared by replaying it. It returns ""
// if all are cleared. It consumes e.broken.
func (e *explorer) report() (string, error) {
	if len(e.broken) == 0 {
		return "", nil
	}
	if err := e.learnSerialOrders(); err != nil { // there may be valid outcomes not seen yet
		return "", err
	}
	broken := slices.DeleteFunc(e.broken, func(r *run) bool { return !e.isBroken(r) })
	e.broken = nil
	slices.SortStableFunc(broken, func(a, b *run) int {
		return cmp.Or(cmp.Compare(a.length(), b.length()), cmp.Compare(a.schedule.fault, b.schedule.fault))
	})
	for cleared, first := range broken {
		trace, err := e.recheck(first)
		if err != nil {
			return "", err
		}
		if trace != "" {
			return fmt.Sprintf("broken schedules: %d (%s). The shortest:\n\n%s\nTo run this schedule again, set Replay: %q in the Scenario.",
				len(broken)-cleared, e.counts(), trace, first.schedule), nil
		}
	}
	if len(broken) > 0 {
		e.warn("%d schedules broke once, but then passed %d replays each. The shortest is %v:\n\n%s",
			len(broken), replaysToClear, broken[0].schedule, e.traceAndVerdict(broken[0]))
	}
	return "", nil
}

// recheck replays the schedule of a failing run. It returns "" if the replays clear the schedule,
// and the trace of a failing run otherwise.
func (e *explorer) recheck(first *run) (trace string, err error) {
	correctRuns := 0
	for range maxAttempts {
		e.reader.blocked = false // State may just have been slow
		r, err := e.runSchedule(first.schedule)
		switch {
		case err != nil:
			return "", err
		case e.isBroken(r) && !r.twoFaults:
			return e.traceAndVerdict(r), nil
		case e.isBroken(r), !r.reached, r.twoFaults && !first.twoFaults: // inconclusive
		default:
			correctRuns++
			if correctRuns == replaysToClear {
				return "", nil
			}
		}
	}
	advice := "the calls took different steps, or waited for each other. Make Reset restore everything that affects their steps, such as a cache."
	if first.twoFaults {
		advice = "the calls wait for each other until a lease expires. Guard the work that follows, or avoid the wait, for example with AcquireAll."
	}
	return fmt.Sprintf("%s\n%d replays of this schedule were inconclusive, because %s",
		e.traceAndVerdict(first), maxAttempts, advice), nil
}

func (e *explorer) traceAndVerdict(r *run) string { return r.formatTrace() + "\n" + e.verdict(r) }
