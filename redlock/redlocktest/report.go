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
	mostAttempts   = 12 // maximum attempts to run one schedule
)

// isBroken reports whether p produced an incorrect outcome. A run that never reached its fault
// executed only one call, so it is trivially serial.
func (e *explorer) isBroken(p *play) bool { return p.reached && e.verdict(p) != "" }

// report describes the shortest failing schedule that is not cleared by replaying it. It returns ""
// if all are cleared.
func (e *explorer) report() (string, error) {
	if len(e.broken) == 0 {
		return "", nil
	}
	if err := e.learnSerialOrders(); err != nil { // there may be valid outcomes not seen yet
		return "", err
	}
	broken := slices.DeleteFunc(e.broken, func(p *play) bool { return !e.isBroken(p) })
	e.broken = nil
	slices.SortStableFunc(broken, func(a, b *play) int {
		return cmp.Or(cmp.Compare(a.length(), b.length()), cmp.Compare(a.schedule.fault, b.schedule.fault))
	})
	for cleared, first := range broken {
		story, err := e.recheck(first)
		if err != nil {
			return "", err
		}
		if story != "" {
			return fmt.Sprintf("broken schedules: %d (%s). The shortest:\n\n%s\nTo play this schedule again, set Replay: %q in the Scenario.",
				len(broken)-cleared, e.counts(), story, first.schedule), nil
		}
	}
	if len(broken) > 0 {
		e.warn("%d schedules were broken once, but not when played again, %d times each. The shortest is %v:\n\n%s",
			len(broken), replaysToClear, broken[0].schedule, e.storyAndVerdict(broken[0]))
	}
	return "", nil
}

// recheck replays the schedule of a failing run. It returns "" if the replays clear the schedule,
// and the trace of a failing run otherwise.
func (e *explorer) recheck(first *play) (story string, err error) {
	right := 0
	for range mostAttempts {
		e.reader.blocked = false // State may just have been slow
		p, err := e.playSchedule(first.schedule)
		switch {
		case err != nil:
			return "", err
		case e.isBroken(p) && !p.twoFaults:
			return e.storyAndVerdict(p), nil
		case e.isBroken(p), !p.reached, p.twoFaults && !first.twoFaults: // inconclusive
		default:
			right++
			if right == replaysToClear {
				return "", nil
			}
		}
	}
	advice := "the calls took other steps, or waited for each other. Let Reset restore all that decides their steps, such as a cache."
	if first.twoFaults {
		advice = "the calls wait for each other until a lease ends. Guard the work that follows, or avoid the wait, for example with AcquireAll."
	}
	return fmt.Sprintf("%s\n%d replays have not cleared this schedule, because %s", e.storyAndVerdict(first), mostAttempts, advice), nil
}

func (e *explorer) storyAndVerdict(p *play) string { return p.tell() + "\n" + e.verdict(p) }
