package redlocktest

import (
	"cmp"
	"flag"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// The number of schedules grows with the square of the steps. So Explore plays the most promising
// schedules of long or slow calls first,
// and stops soon after it has found a broken one, or when its time is up.
const (
	longCalls       = 24   // steps of both calls together
	stepsAfterBreak = 5000 // that Explore spends on the search for a shorter story
)

// playAll plays the schedules until none is left or mustStop is true.
func (e *explorer) playAll() error {
	faults := e.faults()
	if len(e.steps[0])+len(e.steps[1]) > longCalls || e.mayRunOutOfTime() {
		for _, s := range e.probes(faults) {
			if _, err := e.playOnce(s); err != nil {
				return err
			}
		}
		// If the time runs out, the played schedules should be spread over the whole call.
		rand.New(rand.NewPCG(0, 0)).Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	}
	for _, s := range faults {
		if err := e.playFault(s); err != nil {
			return err
		}
	}
	return nil
}

// mayRunOutOfTime reports whether the time may be too short even for all schedules of short calls.
func (e *explorer) mayRunOutOfTime() bool {
	const rehearsals = 200 // take longer than those schedules, with room for a machine that gets slower
	return !e.stopAt.IsZero() && time.Until(e.stopAt) < rehearsals*e.rehearsalTime
}

// probes returns a few schedules for each fault. Most defects show if the other call runs to its end
// before the step arrives. Most of the others show if it gets as far as the first call.
func (e *explorer) probes(faults []schedule) []schedule {
	faults = slices.Clone(faults)
	slices.SortStableFunc(faults, func(a, b schedule) int { return cmp.Compare(e.stepOf(a).effect, e.stepOf(b).effect) })
	var whole, abreast []schedule
	for _, s := range faults {
		if s.fault == late {
			whole = append(whole, s)
			if e.stepOf(s).delay == delayReply {
				continue
			}
		}
		s.meanwhile = len(e.steps[1-s.first])
		whole = append(whole, s)
		if s.step > 1 && s.step <= s.meanwhile {
			s.meanwhile = s.step - 1
			abreast = append(abreast, s)
		}
	}
	return append(whole, abreast...)
}

func (e *explorer) stepOf(s schedule) *step { return e.steps[s.first][s.step-1] }

// mustStop reports whether Explore should play no further schedule.
func (e *explorer) mustStop() bool {
	timeIsUp := !e.stopAt.IsZero() && time.Now().After(e.stopAt) && e.playedFaults > 0
	return timeIsUp || e.stepsSinceBreak > stepsAfterBreak
}

// coverage returns how many faults there are, and how many of them were played in at least one schedule.
func (e *explorer) coverage() (met, all int) {
	faults := map[schedule]bool{}
	for s, p := range e.progress {
		s.meanwhile = 0
		if p.reached {
			faults[s] = true
		}
	}
	return len(faults), len(e.faults())
}

// stopTime returns when half of the test's remaining time will have passed, or zero if it has no
// deadline. The other half is for the report and for the other tests.
func stopTime(t testing.TB) time.Time {
	deadline, ok := deadlineOf(t)
	if !ok {
		return time.Time{}
	}
	return time.Now().Add(time.Until(deadline) / 2)
}

var programStart = time.Now()

func deadlineOf(t testing.TB) (deadline time.Time, ok bool) {
	if t, hasDeadline := t.(interface{ Deadline() (time.Time, bool) }); hasDeadline {
		defer func() { _ = recover() }() // Deadline panics in a bubble of synctest, which has no real time
		return t.Deadline()
	}
	if f := flag.Lookup("test.timeout"); f != nil { // a wrapper of testing.TB hides Deadline
		timeout, _ := time.ParseDuration(f.Value.String())
		return programStart.Add(timeout), timeout > 0
	}
	return time.Time{}, false
}
