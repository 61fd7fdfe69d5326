package redlocktest

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// A fault is a failure injected at one step of the first process. When two traces are equally long,
// the report prefers the fault declared first.
type fault int

const (
	overlap fault = iota // no fault
	pause
	late
	unnoticed
)

func (f fault) String() string { return [...]string{"overlap", "pause", "late", "unnoticed"}[f] }

// A schedule injects a fault at one step of the first process and lets the second process take a
// number of steps before the affected step arrives.
type schedule struct {
	fault fault
	first int // 0 for A, 1 for B
	step  int // 1-based index of the affected step
	// otherSteps is the number of steps the second process takes. It is 0 only for a late step that
	// arrives immediately but whose reply is lost.
	otherSteps int
}

func (s schedule) String() string {
	return fmt.Sprintf("%v-%s%d-%s%d", s.fault, roleNames[s.first], s.step, roleNames[1-s.first], s.otherSteps)
}

var roleNames = [2]string{"A", "B"}

// An explorer holds the state of one call to Explore. Only the test goroutine modifies its fields.
type explorer struct {
	Scenario
	locks  *Locks // masters shared by all schedules
	reader stateReader
	stopAt time.Time // zero if the test has no deadline

	// Observations about the calls so far.
	steps         [2][]*step // steps each call takes when run alone
	maxSteps      int        // most steps taken by one call in any serial order
	serial        []outcome  // valid outcomes; the first has the initial state
	shuffles      uint64     // seed for the next serial runs with shuffled goroutine order
	concurrent    bool       // a step came from a goroutine other than the call's own
	outlives      bool       // a step came after its call returned
	pace          pace
	lastToken     redlock.Token
	baselineTime  time.Duration
	lastSlot      int
	onlyUnwrapped bool   // the state changes only outside of steps
	unwrapped     string // describes a change that no step could have made
	sharesLock    bool   // A and B acquired a lock with the same name
	changesState  bool   // some schedule left a state different from the initial one
	stragglers    *stragglers

	ran, skipped    int
	injectedFaults  int
	broken          []*run
	progress        map[schedule]progress // for each schedule tried
	stepsSinceBreak int
	stopped         bool // exploration stopped before the last schedule
	warnings        []string
}

// A progress records how far a schedule's processes got before the affected step arrived.
type progress struct {
	reached     bool // the first process reached its fault
	second      halt // why the second process stopped
	secondSteps int  // how many steps it had taken by then
}

var errNothingTested = errors.New("nothing was tested")

func newExplorer(s Scenario, locks *Locks, stopAt time.Time) *explorer {
	return &explorer{
		Scenario: s, locks: locks, stopAt: stopAt, reader: stateReader{read: s.State},
		pace: newPace(), stragglers: newStragglers(), progress: map[schedule]progress{},
	}
}

// explore returns a report of a failing schedule, or "" if there is none.
func (e *explorer) explore() (report string, err error) {
	began := time.Now()
	if err := e.runBaseline(); err != nil {
		return "", fmt.Errorf("%w: %w", errNothingTested, err)
	}
	e.baselineTime = time.Since(began)
	if e.Replay != "" {
		if report, err := e.replay(); report != "" || err != nil {
			return report, err
		}
		e.warn("schedule %q is not broken, so Explore ran all the others too. Remove Scenario.Replay.", e.Replay)
	}
	for again := true; again; {
		if err := e.runAll(); err != nil {
			return "", err
		}
		// If the search stopped because of failures that do not reproduce, it must resume.
		again = e.stepsSinceBreak > stepsAfterBreak
		e.stepsSinceBreak = 0
		if report, err = e.report(); report != "" || err != nil {
			return report, err
		}
		e.stopped = e.stopped && !again
	}
	if err := e.requireCoverage(); err != nil {
		return "", err
	}
	if !e.sharesLock && e.B != nil && e.Check == nil { // Check expects one A and one B
		return e.exploreEachAgainstItself()
	}
	return "", nil
}

// exploreEachAgainstItself runs A against A and B against B. It is used when the calls never
// compete for a lock, so neither exercises the other's guard.
func (e *explorer) exploreEachAgainstItself() (report string, err error) {
	for role, s := range []Scenario{{A: e.A}, {A: e.B}} {
		s.Reset, s.State = e.Reset, e.State
		twins := newExplorer(s, e.locks, e.stopAt)
		twins.lastToken = e.lastToken
		report, err := twins.explore()
		e.lastToken = twins.lastToken
		intro := fmt.Sprintf("A and B share no lock, so Explore also ran %[1]s against itself. "+
			"To repeat that, use %[1]s as A in a Scenario without B.\n", roleNames[role])
		switch {
		case errors.Is(err, errNothingTested): // for example, the call only reads
			continue
		case err != nil:
			return "", fmt.Errorf("%s%w", intro, err)
		case report != "":
			return intro + report, nil
		}
		e.ran += twins.ran
		e.skipped += twins.skipped
		e.stopped = e.stopped || twins.stopped
		for _, warning := range twins.warnings {
			e.warn("when %s runs against itself, %s", roleNames[role], warning)
		}
	}
	return "", nil
}

// requireCoverage is called when no schedule failed. It returns an error if the schedules left a
// write untested. It adds warnings for lesser gaps in coverage.
func (e *explorer) requireCoverage() error {
	const stragglerText = "a goroutine sent a request long after its call had returned, and Explore refused it (%s). Make the call wait for it"
	source, hasStraggler, untestedWrite := e.stragglers.worst()
	switch {
	case e.onlyUnwrapped:
		return fmt.Errorf("%w: no step changes the state, so the writes are not wrapped: %s",
			errNothingTested, wrapRemedy)
	case e.injectedFaults == 0:
		return fmt.Errorf("%w: no schedule reached its fault, because the calls take different steps each time. %s",
			errNothingTested, repeatRemedy)
	case !e.changesState && !e.stopped:
		return fmt.Errorf("%w: the calls changed the state at first, but not in any schedule. %s",
			errNothingTested, repeatRemedy)
	case e.unwrapped != "":
		return fmt.Errorf("a write was not tested: %s. To test it, %s. If it needs no guard, or is a timestamp, leave it out of State",
			e.unwrapped, wrapRemedy)
	case untestedWrite:
		return fmt.Errorf("a write was not tested: "+stragglerText, source)
	}
	if hasStraggler {
		e.warn(stragglerText+".", source)
	}
	if e.stopped {
		injected, total := e.coverage()
		e.warn("Explore stopped early because it had used half the time left before the test's deadline. It injected %d of %d "+
			"possible faults, each in at least one interleaving with the other call. To run all schedules, raise go test -timeout.",
			injected, total)
	}
	return nil
}

// faults returns every applicable combination of fault and step.
func (e *explorer) faults() (all []schedule) {
	for first, steps := range e.steps {
		if first == 1 && e.B == nil {
			break
		}
		for i, s := range steps {
			for f := overlap; f <= unnoticed; f++ {
				// An overlap at the first step would only let the other call start first.
				if s.allowsFault(f) && (f != overlap || i > 0) {
					all = append(all, schedule{fault: f, first: first, step: i + 1})
				}
			}
		}
	}
	return all
}

// replay runs the schedule named by Scenario.Replay and returns a report if it fails.
func (e *explorer) replay() (report string, err error) {
	for _, s := range e.faults() {
		for s.otherSteps = range e.turnLimit() + 1 {
			if s.String() == e.Replay {
				if _, err := e.runAndCheck(s); err != nil {
					return "", err
				}
				return e.report()
			}
		}
	}
	return "", nil
}

// runFault runs s repeatedly, letting the second process take one more step each time, until that
// process finishes or blocks on the first.
func (e *explorer) runFault(s schedule) error {
	if s.fault == late {
		if _, err := e.runOnce(s); err != nil || e.stepOf(s).delay == delayReply {
			return err
		}
	}
	stalledAt := -1 // steps taken before the previous run stalled, or -1 if it did not
	for s.otherSteps = 1; s.otherSteps <= e.turnLimit(); s.otherSteps++ {
		p, err := e.runOnce(s)
		if err != nil || !p.reached || p.second == ended {
			return err
		}
		// Require two stalls at the same step, since one may just mean that the step was slow.
		if p.second == lockedOut || p.second == stalled && p.secondSteps == stalledAt {
			e.skipped += max(len(e.steps[1-s.first])-s.otherSteps, 0)
			return nil
		}
		stalledAt = -1
		if p.second == stalled {
			stalledAt = p.secondSteps
		}
	}
	return nil
}

// turnLimit returns the maximum number of steps per turn. A limit is needed because one process may
// be polling for the other.
func (e *explorer) turnLimit() int { return 2*e.maxSteps + 10 }

// runOnce runs s unless it has already been run or Explore must stop. In the latter case, it sets
// e.stopped and returns the zero progress.
func (e *explorer) runOnce(s schedule) (progress, error) {
	if known, ok := e.progress[s]; ok {
		return known, nil
	}
	if e.stopped = e.stopped || e.mustStop(); e.stopped {
		return progress{}, nil
	}
	r, err := e.runAndCheck(s)
	if err != nil {
		return progress{}, err
	}
	if len(e.broken) > 0 {
		e.stepsSinceBreak += r.length()
	}
	e.progress[s] = r.progress
	return r.progress, nil
}

// runAndCheck runs s and records the result. It retries if the first call takes different steps
// and so misses the fault.
func (e *explorer) runAndCheck(s schedule) (*run, error) {
	r, err := e.runSchedule(s)
	for attempt := 1; err == nil && !r.reached && attempt < maxAttempts; attempt++ {
		r, err = e.runSchedule(s)
	}
	switch {
	case err != nil:
		return nil, err
	case !r.reached || r.twoFaults:
		e.skipped++
	default:
		e.ran++
		if s.fault != overlap {
			e.injectedFaults++
		}
	}
	e.changesState = e.changesState || !reflect.DeepEqual(r.state, e.serial[0].state)
	if e.isBroken(r) {
		e.broken = append(e.broken, r)
	}
	return r, nil
}

func (e *explorer) runSchedule(s schedule) (*run, error) {
	r := &run{explorer: e, schedule: s}
	if err := r.execute(r.runFault); err != nil {
		return nil, fmt.Errorf("schedule %v: %w", s, err)
	}
	return r, nil
}

func (e *explorer) counts() string {
	text := fmt.Sprintf("%d run, %d skipped", e.ran, e.skipped)
	if e.skipped > 0 {
		text += " because a call had to wait or took different steps"
	}
	if e.stopped {
		text += ", the others not tried"
	}
	return text
}

func (e *explorer) warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(e.warnings, text) {
		e.warnings = append(e.warnings, text)
	}
}
