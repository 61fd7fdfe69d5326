package redlocktest

import (
	"cmp"
	"flag"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// The number of schedules is quadratic in the number of steps. For long or slow calls, Explore
// therefore runs the most promising schedules first. It stops soon after finding a failure, or when
// it runs out of time.
const (
	longCalls       = 24   // combined step count above which the calls are considered long
	stepsAfterBreak = 5000 // step budget for finding a shorter trace after a failure
)

// runAll runs schedules until none remain or mustStop reports true.
func (e *explorer) runAll() error {
	faults := e.faults()
	if len(e.steps[0])+len(e.steps[1]) > longCalls || e.mayRunOutOfTime() {
		for _, s := range e.probes(faults) {
			if _, err := e.runOnce(s); err != nil {
				return err
			}
		}
		// Shuffle so that coverage is spread over the whole call if time runs out.
		random := rand.New(rand.NewPCG(0, 0))
		random.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	}
	for _, s := range faults {
		if err := e.runFault(s); err != nil {
			return err
		}
	}
	return nil
}

// mayRunOutOfTime reports whether there may be too little time to run every schedule, even for
// short calls.
func (e *explorer) mayRunOutOfTime() bool {
	// This many baseline runs take longer than all schedules of short calls, with a margin in case
	// the machine slows down.
	const baselines = 200
	return !e.stopAt.IsZero() && time.Until(e.stopAt) < baselines*e.baselineTime
}

// probes returns a few promising schedules for each fault. Most bugs appear when the other call
// runs to completion before the step arrives, and most of the rest when it gets as far as the first
// call did.
func (e *explorer) probes(faults []schedule) []schedule {
	faults = slices.Clone(faults)
	slices.SortStableFunc(faults, func(a, b schedule) int {
		return cmp.Compare(e.stepOf(a).effect, e.stepOf(b).effect)
	})
	var likeliest, sameProgress []schedule
	for _, s := range faults {
		if s.fault == late {
			likeliest = append(likeliest, s)
			if e.stepOf(s).delay == delayReply {
				continue
			}
		}
		s.otherSteps = len(e.steps[1-s.first])
		likeliest = append(likeliest, s)
		if s.step > 1 && s.step <= s.otherSteps {
			s.otherSteps = s.step - 1
			sameProgress = append(sameProgress, s)
		}
	}
	return append(likeliest, sameProgress...)
}

func (e *explorer) stepOf(s schedule) *step { return e.steps[s.first][s.step-1] }

// mustStop reports whether Explore should stop running schedules. Running out of time counts only
// after at least one fault has been injected.
func (e *explorer) mustStop() bool {
	timeIsUp := !e.stopAt.IsZero() && time.Now().After(e.stopAt) && e.injectedFaults > 0
	return timeIsUp || e.stepsSinceBreak > stepsAfterBreak
}

// coverage returns the number of faults injected in at least one schedule, and the total number.
func (e *explorer) coverage() (injected, total int) {
	faults := map[schedule]bool{}
	for s, p := range e.progress {
		s.otherSteps = 0
		if p.reached {
			faults[s] = true
		}
	}
	return len(faults), len(e.faults())
}

// stopTime returns the time halfway to the test's deadline, or the zero time if there is no
// deadline. The other half is reserved for the report and for other tests.
func stopTime(t testing.TB) time.Time {
	deadline, ok := deadlineOf(t)
	if !ok {
		return time.Time{}
	}
	return time.Now().Add(time.Until(deadline) / 2)
}

var programStart = time.Now()

// deadlineOf returns the test's deadline. If t has no Deadline method, the deadline is estimated
// from the -timeout flag.
func deadlineOf(t testing.TB) (deadline time.Time, ok bool) {
	if t, hasDeadline := t.(interface{ Deadline() (time.Time, bool) }); hasDeadline {
		// Deadline panics inside a synctest bubble, where time is not real.
		defer func() { _ = recover() }()
		return t.Deadline()
	}
	if f := flag.Lookup("test.timeout"); f != nil { // t may be a wrapper that hides Deadline
		timeout, _ := time.ParseDuration(f.Value.String())
		return programStart.Add(timeout), timeout > 0
	}
	return time.Time{}, false
}
