package verify

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// This file collects the outcome of all checks: the first violation, with the events that led to it.

// A Failure is a violation of a guarantee.
type Failure struct {
	Checker *Checker
	Lock    string // a lock name, or AllLocks
	Events  string // the events that led to it
}

// findings holds the first failure and the coverage of a run. It is safe for concurrent use.
type findings struct {
	world    *world.World
	config   Config
	coverage *coverageCounter
	stopRun  context.CancelFunc

	failureMu sync.Mutex
	failure   *Failure
}

// result returns the findings so far.
func (f *findings) result() Result {
	f.failureMu.Lock()
	defer f.failureMu.Unlock()
	return Result{Failure: f.failure, Coverage: f.coverage.total()}
}

// check records a violation of a guarantee and stops the run, unless holds is true. So the message
// describes the violation. Every call counts toward the coverage of the guarantee.
func (f *findings) check(guarantee *Checker, holds bool, lock, format string, args ...any) {
	f.coverage.countCheck(guarantee)
	if holds || !regexp.MustCompile(f.config.OnlyChecker).MatchString(guarantee.Name) {
		return
	}

	f.failureMu.Lock()
	defer f.failureMu.Unlock()
	if f.failure == nil {
		f.world.Note(lock, "FALSE: "+format, args...)
		f.failure = &Failure{Checker: guarantee, Lock: lock, Events: f.formatEvents(lock)}
		f.stopRun()
	}
}

// formatEvents returns all faults and the latest events of one lock, or of AllLocks.
func (f *findings) formatEvents(lock string) string {
	const maxLines = 30

	var lines []string
	for _, e := range slices.Backward(f.world.EventLog()) {
		concernsAll := e.Lock == world.AllLocks
		relevant := lock == world.AllLocks || e.Lock == lock
		fits := len(lines) < maxLines || f.config.Wire
		if concernsAll || (relevant && fits) {
			lines = append(lines, e.String())
		}
	}
	slices.Reverse(lines)
	return strings.Join(lines, "\n")
}
