package redlocktest_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/testing/verdict"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// A long critical section has too many schedules to run them all quickly. These tests check that
// Explore tries the most promising ones first. A schedule is one interleaving of the calls A and B.
// Its name, such as "unnoticed-A14-B13", gives the fault, the step of A that it hits, and the number
// of steps that B takes meanwhile.

// A longSection adds to x halfway through many unrelated reads.
type longSection struct {
	reads                 int
	guardRead, guardWrite bool // which of its two steps on x carry the token
}

func (l longSection) section() section {
	return locked(func(ctx context.Context, s service, token redlock.Token) error {
		for i := range l.reads {
			if _, err := s.get(ctx, fmt.Sprint("price ", i), noToken); err != nil {
				return err
			}
			if i == l.reads/2 {
				if err := s.add(ctx, "x", tokenIf(l.guardRead, token), tokenIf(l.guardWrite, token)); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

func TestExploreStopsEarlyAndShortensTheTraceOfALongSection(t *testing.T) {
	const maxRuns = 100
	call := longSection{reads: 100, guardRead: false, guardWrite: false}.section()

	report := explore(t, withRunLimit(call, maxRuns))

	assert.Contains(t, report.String(), "the others not tried")

	// The trace keeps the lost update, but replaces each long series of unrelated reads with a count.
	assert.Regexp(t, `(?s)A GET x .*LOSES.*B SET x 101.*A SET x 101.*A returns nil`, report.String())
	assert.Contains(t, report.String(), "steps that only read, guard or repeat: 50")
	assert.LessOrEqual(t, strings.Count(report.Errors, "\n"), 40, "lines in the report:\n%v", report)
}

func TestExploreQuicklyFindsAnUnguardedReadInALongSection(t *testing.T) {
	const maxRuns = 300
	call := longSection{reads: 20, guardRead: false, guardWrite: true}.section()

	report := explore(t, withRunLimit(call, maxRuns))

	// The acquire and 11 other reads come first, so step 13 reads x and step 14 writes it. A loses its
	// lock at the write, which arrives after B's read.
	assert.Contains(t, report.String(), `Replay: "unnoticed-A14-B13"`)
}

// A testWithDeadline acts like a test under go test -timeout.
type testWithDeadline struct {
	testing.TB
	deadline time.Time
}

func (t testWithDeadline) Deadline() (time.Time, bool) { return t.deadline, true }

// exploreUnderTimePressure makes each run take 10 s, in a test that has ten minutes. It also returns
// the time that is left afterward.
func exploreUnderTimePressure(t *testing.T, call section) (report verdict.Report, left time.Duration) {
	t.Helper()
	const maxRuns = 1000
	s := withRunLimit(call, maxRuns)
	beforeEachRun(&s, func() { time.Sleep(10 * time.Second) })

	synctest.Test(t, func(t *testing.T) {
		deadline := time.Now().Add(10 * time.Minute)
		report = verdict.Of(t, func(t testing.TB) {
			redlocktest.Explore(testWithDeadline{TB: t, deadline: deadline}, s)
		})
		left = time.Until(deadline)
	})
	return report, left
}

func TestExploreReportsItsCoverageBeforeTheDeadline(t *testing.T) {
	call := longSection{reads: 30, guardRead: true, guardWrite: true}.section()

	report, left := exploreUnderTimePressure(t, call)

	// There are 4 kinds of fault for each of 32 requests: 30 reads, and the two steps on x.
	// Explore may use half of the ten minutes.
	assert.Regexp(t, `warning: Explore stopped early.* \d+ of 128 possible faults`, report.Log)
	assert.Regexp(t, `no schedule is broken: \d+ run.*the others not tried`, report.Log)
	assert.GreaterOrEqual(t, left, 4*time.Minute, "time left for other tests")
}

// Half of the ten minutes is enough for only 30 runs. The bug is in the last steps, so Explore would
// run out of time if it began with the faults at the five harmless reads.
func TestExploreTriesTheWriteOfAShortSectionFirstIfTimeIsShort(t *testing.T) {
	call := locked(func(ctx context.Context, s service, token redlock.Token) error {
		for range 5 {
			if _, err := s.get(ctx, "x", token); err != nil {
				return err
			}
		}
		return s.add(ctx, "x", noToken, noToken)
	})

	report, _ := exploreUnderTimePressure(t, call)

	assert.Contains(t, report.Errors, "Check fails: x is 101")
}

// withRunLimit returns a scenario of call against itself, which fails if Explore needs more than
// maxRuns runs. It checks x only if both calls succeed, because a call may fail after its write.
func withRunLimit(call section, maxRuns int) redlocktest.Scenario {
	s, data := newScenarioWithStore(call, call)
	s.B = nil
	s.Check = func(errA, errB error) error {
		bothSucceeded := errA == nil && errB == nil
		if x := data.values["x"]; bothSucceeded && x != 102 { // each call adds 1 to 100
			return fmt.Errorf("x is %d", x)
		}
		return nil
	}

	reset, runs := s.Reset, 0
	s.Reset = func() error {
		runs++
		if runs > maxRuns {
			return fmt.Errorf("no verdict after %d runs", maxRuns)
		}
		return reset()
	}
	return s
}
