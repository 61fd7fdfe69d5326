package live

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/external"
	"github.com/quorumlock/quorumlock/chaos/internal/live/agent"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
)

// A busy machine stalls clients and masters. A stall is effectively a fault that the scenario did
// not ask for, so the harness measures it.

// ErrBusy indicates that a run was inconclusive because the machine stalled.
var ErrBusy = agent.ErrBusy

// maxTries is the maximum number of times a scenario or measurement is attempted.
const maxTries = 5

// PlayUntilReached is like [Play] but retries, doubling the lease and timeouts each time, if a step
// failed that might yet succeed or if a stall may have changed the outcome. It calls missed with
// each result that triggers a retry, and returns the final result and the number of attempts.
//
// The stall is the longest time the harness itself had to wait for a CPU. It is suspect if it
// exceeds harmlessStall and the outcome is unexpected. External lock programs have no expected
// outcome, so for them any such stall is suspect. If a single timeout could hide a bug or make a
// correct lock appear stuck, the threshold is [agent.ShortTimeout] instead. A rule (see
// [chaos.Scenario]) is also retried if it held a request for more than a sixteenth of the lease,
// because the request may have timed out. If a stall spoils the last attempt too, the result is
// inconclusive and its Err wraps [ErrBusy].
//
// A run is not retried after an unexpected safety violation that no stall can explain.
func PlayUntilReached(ctx context.Context, r Run, missed func(Result)) (result Result, plays int, err error) {
	var earlier Result
	for plays = 1; ; plays++ {
		result, err = Play(ctx, r)
		if err != nil || isFinal(result.Err) {
			return result, plays, err
		}
		result = r.discountIfStalled(result)
		if limitErr := r.checkProgramLimits(result, earlier); limitErr != nil {
			result.Err = limitErr
			return result, plays, nil
		}
		if result.Err == nil || plays == maxTries {
			return result, plays, nil
		}
		missed(result)
		r, earlier = r.doubled(), result
	}
}

// checkProgramLimits returns an error if result shows that the lock program cannot run the
// scenario, however long the lease. earlier is the previous result, if any, obtained with half the
// lease.
func (r Run) checkProgramLimits(result, earlier Result) error {
	if r.Scheme.Program == "" || result.Err == nil || errors.Is(result.Err, ErrBusy) {
		return nil
	}
	// When the lease doubles, an attempt with fixed timeouts takes up half the previous fraction of
	// the lease, while an attempt that scales with the lease takes up the same fraction.
	const (
		longAttempt = 0.5  // as a fraction of the lease
		grownShare  = 0.75 // relative to the earlier fraction; midway between the two cases
	)
	attemptsGrow := earlier.longestAttempt > longAttempt && result.longestAttempt > grownShare*earlier.longestAttempt
	switch {
	case errors.Is(result.Err, chaos.ErrNoExtend), errors.Is(result.Err, chaos.ErrNoExpiry),
		errors.Is(result.Err, errors.ErrUnsupported):
		return masters.Unsupported("%v", result.Err)
	case attemptsGrow:
		return masters.Unsupported("one attempt took %.1f leases, and a longer lease does not help; "+
			"turn off the lock's retries, or shorten its timeouts", result.longestAttempt)
	}
	return nil
}

// isFinal reports whether err is a failure that retrying with more time cannot fix.
func isFinal(err error) bool {
	return errors.Is(err, masters.ErrUnsupported) ||
		errors.Is(err, external.ErrProgram) ||
		errors.Is(err, agent.ErrPanic)
}

// doubled returns a copy of r with the lease and all timeouts doubled.
func (r Run) doubled() Run {
	r.Scenario.TTL *= 2
	if g := r.Scenario.Sentinel; g != nil {
		r.Scenario.Sentinel = &chaos.Sentinel{
			DownAfter: 2 * g.DownAfter,
			Lag:       2 * g.Lag,
			Wait:      2 * g.Wait,
			MaxLag:    2 * g.MaxLag,
		}
	}
	r.doublings++
	return r
}

// discountIfStalled returns result, marked inconclusive if a stall may have caused its outcome.
func (r Run) discountIfStalled(result Result) Result {
	v := &result.Verdict
	expected := v.Outcome == r.Scenario.Expect[r.Scheme.Name][r.Guard]
	harmless := r.harmlessStall()
	if r.dependsOnTimeouts(result.History.Mistake()) {
		harmless = agent.ShortTimeout(r.Scenario.TTL)
	}
	if !expected && result.Stall > harmless && !r.provesViolation(result) {
		v.Outcome = chaos.Inconclusive
		result.Err = stalled(result.Stall, result.Err)
	}
	return result
}

// dependsOnTimeouts reports whether a single timeout in a lock program could explain the run's
// outcome. found is the bug that the run found, or nil. A timeout can hide any bug from a rule (see
// [chaos.Scenario]), and it can make a correct lock appear stuck.
func (r Run) dependsOnTimeouts(found *chaos.Mistake) bool {
	if found == nil {
		return r.Scenario.Rule
	}
	return found.Liveness
}

// harmlessStall returns the longest stall to tolerate. This is a quarter of the client's reply
// timeout, because a round trip involves four wakeups: proxy, master, proxy and client. For a lock
// program, whose timeouts are unknown, it is a quarter of the lease.
func (r Run) harmlessStall() time.Duration {
	if r.Scheme.Program != "" {
		return r.Scenario.TTL / 4
	}
	return schemes.MasterTimeout(r.Scenario.TTL, r.doublings) / 4
}

// timedOut reports whether attempt ran into its timeout, which can result from many short stalls or
// from one that affects only the client. It returns false for lock programs, whose timeouts are
// unknown.
func (r Run) timedOut(attempt *chaos.Grant) bool {
	return r.Scheme.Program == "" && attempt.At-attempt.Began >= schemes.MasterTimeout(r.Scenario.TTL, r.doublings)
}

// stalled returns an error that wraps ErrBusy and, if it is not nil, the step's error.
func stalled(stall time.Duration, stepErr error) error {
	err := fmt.Errorf("%w: it stalled for %v", ErrBusy, stall.Round(time.Millisecond))
	if stepErr != nil {
		return fmt.Errorf("%w: %w", err, stepErr)
	}
	return err
}

// longestStall calls f and returns the longest time this process had to wait for a CPU during the
// call, estimated from how late a timer fires.
func longestStall(f func()) time.Duration {
	const interval = 10 * time.Millisecond
	stop, result := make(chan struct{}), make(chan time.Duration)
	last := time.Now()
	go func() {
		var longest time.Duration
		for stopped := false; !stopped; {
			select {
			case <-stop:
				stopped = true
			case <-time.After(interval):
			}
			now := time.Now()
			longest = max(longest, now.Sub(last)-interval)
			last = now
		}
		result <- longest
	}()
	f()
	close(stop)
	return <-result
}
