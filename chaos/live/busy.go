package live

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/external"
	"github.com/quorumlock/quorumlock/chaos/live/agent"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/schemes"
)

// A busy machine stalls clients and masters. That is a fault which the scenario does not have, so the harness measures it.

// ErrBusy means that a run shows nothing about its lock, because the machine stalled.
var ErrBusy = agent.ErrBusy

// maxPlays is how often a scenario or a measurement is tried.
const maxPlays = 5

// PlayUntilReached plays a run. It plays it again, with twice the lease and twice the timeouts, if a step has failed that can succeed, or if
// a stall may have changed the outcome. It returns the number of plays. missed is called with each result that is followed by another play.
//
// A stall is the longest time that the harness itself waited for a CPU. It may have changed the
// outcome if the outcome is not the expected one, and the stall was longer than harmlessStall. A lock
// program has no expected outcome, so such a stall always counts for it. A rule also plays again if it
// has held a request for more than a sixteenth of the lease, because the request may have timed out.
// If the last play is spoiled too, the result is inconclusive, and its error wraps ErrBusy.
//
// A run is not retried after an unexpected safety violation that no stall can explain.
func PlayUntilReached(ctx context.Context, r Run, missed func(Result)) (result Result, plays int, err error) {
	var earlier Result
	for plays = 1; ; plays++ {
		result, err = Play(ctx, r)
		if err != nil || isFinal(result.Err) {
			return result, plays, err
		}
		result = r.unlessStalled(result)
		if why := r.beyondProgram(result, earlier); why != nil {
			result.Err = why
			return result, plays, nil
		}
		if result.Err == nil || plays == maxPlays {
			return result, plays, nil
		}
		missed(result)
		r, earlier = r.doubled(), result
	}
}

// beyondProgram returns an error if a play shows that the lock program cannot play the scenario with
// any lease. earlier is the result of the play with half the lease, if there was one.
func (r Run) beyondProgram(result, earlier Result) error {
	if r.Scheme.Program == "" || result.Err == nil || errors.Is(result.Err, ErrBusy) {
		return nil
	}
	// With twice the lease, an attempt with fixed timeouts takes half as large a share of the lease, and an attempt that grows with the
	// lease takes the same share.
	const (
		longAttempt = 0.5  // as a share of the lease
		grownShare  = 0.75 // of the earlier share: midway between the two cases
	)
	attemptsGrow := earlier.longestAttempt > longAttempt && result.longestAttempt > grownShare*earlier.longestAttempt
	switch {
	case errors.Is(result.Err, chaos.ErrNoExtend), errors.Is(result.Err, chaos.ErrNoExpiry):
		return masters.Unsupported("%v", result.Err)
	case attemptsGrow:
		return masters.Unsupported("one attempt took %.1f leases, and a longer lease does not help; "+
			"turn off the lock's retries, or shorten its timeouts", result.longestAttempt)
	}
	return nil
}

// isFinal reports whether more time cannot help.
func isFinal(err error) bool {
	return errors.Is(err, masters.ErrUnsupported) || errors.Is(err, external.ErrProgram) || errors.Is(err, agent.ErrPanic)
}

func (r Run) doubled() Run {
	r.Scenario.TTL *= 2
	if g := r.Scenario.Sentinel; g != nil {
		r.Scenario.Sentinel = &chaos.Sentinel{DownAfter: 2 * g.DownAfter, Lag: 2 * g.Lag, Wait: 2 * g.Wait, MaxLag: 2 * g.MaxLag}
	}
	r.doublings++
	return r
}

// unlessStalled returns the result, or an inconclusive one if a stall may have caused its outcome.
func (r Run) unlessStalled(result Result) Result {
	v := &result.Verdict
	expected := v.Outcome == r.Scenario.Expect[r.Scheme.Name][r.Guard]
	harmless := r.harmlessStall()
	if r.dependsOnTimeouts(result.History.Mistake()) {
		harmless = agent.ShortTimeout(r.Scenario.TTL)
	}
	if !expected && result.Stall > harmless && !r.provesViolation(result) {
		v.Outcome, result.Err = chaos.Inconclusive, stalled(result.Stall, result.Err)
	}
	return result
}

// dependsOnTimeouts reports whether one timeout of a lock program can explain what a run has found. A timeout can hide any mistake from a
// rule, and can make a correct lock seem stuck.
func (r Run) dependsOnTimeouts(found *chaos.Mistake) bool {
	if found == nil {
		return r.Scenario.Rule
	}
	return found.Liveness
}

// harmlessStall returns a quarter of the time that a client waits for a reply. A round trip wakes four processes in turn: the proxy, the
// master, the proxy and the client.
func (r Run) harmlessStall() time.Duration {
	if r.Scheme.Program != "" {
		return r.Scenario.TTL / 4
	}
	return schemes.MasterTimeout(r.Scenario.TTL, r.doublings) / 4
}

// timedOut reports whether an attempt has used up its time. Many short stalls can cause that, and so can one of the client alone. The
// harness does not know the timeouts of a lock program.
func (r Run) timedOut(attempt *chaos.Grant) bool {
	return r.Scheme.Program == "" && attempt.At-attempt.Began >= schemes.MasterTimeout(r.Scenario.TTL, r.doublings)
}

// stalled adds ErrBusy to the error of a step, which may be nil.
func stalled(stall time.Duration, step error) error {
	err := fmt.Errorf("%w: it stalled for %v", ErrBusy, stall.Round(time.Millisecond))
	if step != nil {
		return fmt.Errorf("%w: %w", err, step)
	}
	return err
}

// longestStall calls f. It returns the longest time that this process waited for a CPU meanwhile, as the lateness of a timer shows it.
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
			longest, last = max(longest, now.Sub(last)-interval), now
		}
		result <- longest
	}()
	f()
	close(stop)
	return <-result
}
