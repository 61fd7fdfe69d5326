package simtest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// Operators alert on ErrNoQuorum in a trace. It must therefore appear if masters fail, but not if a
// caller merely gives up before healthy masters can reply.
//
// The caller's own error is a different matter. A call whose deadline passes before a quorum has
// replied returns ErrNoQuorum in both cases, so only the trace tells them apart.
//
// A situation is a simulated cluster in virtual time, and also serves as the test's t. Its master
// timeout is usualTimeout.

// waysToLock covers each kind of lock, and a set of locks. Each call is limited by a deadline.
var waysToLock = map[string]boundedWait{
	"writer": {kind: plan.Writer, deadline: true},
	"reader": {kind: plan.Reader, deadline: true},
	"slots":  {kind: plan.TwoSlots, deadline: true},
	"set":    {kind: plan.Writer, all: true, deadline: true},
}

// givingUpAfter returns a copy of wait that gives up after limit.
func givingUpAfter(wait boundedWait, limit time.Duration) boundedWait {
	wait.limit = limit
	return wait
}

// waitForLateTraces waits for the trace callbacks of attempts that outlive their callers.
func waitForLateTraces() { time.Sleep(2 * usualTimeout) }

// failOnTracedOutage returns an option whose trace fails the test if it receives ErrNoQuorum.
func (s *situation) failOnTracedOutage() redlock.Option {
	check := func(what string, err error) {
		assert.NotErrorIs(s, err, redlock.ErrNoQuorum, "%s was traced as an outage", what)
	}
	return redlock.WithTrace(&redlock.Trace{
		Refused: func(_ string, err error) { check("an attempt", err) },
		Acquiring: func(context.Context, string) func(redlock.Token, error) {
			return func(_ redlock.Token, err error) { check("a call", err) }
		},
	})
}

func TestTraceReportsNoOutageIfCallersLeaveHealthyMastersEarly(t *testing.T) {
	const trip = 10 * ms
	for name, way := range waysToLock {
		t.Run(name, func(t *testing.T) {
			wait := givingUpAfter(way, trip/2) // before any reply arrives
			onFiveMasters(t, seeds(1), func(s *situation) {
				c := s.clientAt(trip, s.failOnTracedOutage())

				// Each caller must get ErrNoQuorum, while the trace must never see it.
				s.keepCalling(c, wait, second, s.wantReason(redlock.ErrNoQuorum))
				waitForLateTraces()
			})
		})
	}
}

// Four clients compete for a lock, with random deadlines that interrupt their attempts at different
// points. The only check is in the trace.
func TestTraceReportsNoOutageIfClientsCompeteOnHealthyMasters(t *testing.T) {
	const trip = 10 * ms
	ignoreResult := func(error) {} // only the trace matters
	for name, way := range waysToLock {
		t.Run(name, func(t *testing.T) {
			onFiveMasters(t, seeds(4), func(s *situation) {
				clients := s.clientsWithin(4, trip, s.failOnTracedOutage())

				var callers sync.WaitGroup
				for _, c := range clients {
					wait := givingUpAfter(way, s.UpTo(4*trip))
					callers.Go(func() { s.keepCalling(c, wait, second, ignoreResult) })
				}
				callers.Wait()
				waitForLateTraces()
			})
		})
	}
}

// An attempt outlives its caller, so the client still learns that the masters have timed out.
func TestTraceReportsHangingMastersEvenIfEveryCallerLeavesEarly(t *testing.T) {
	for name, way := range waysToLock {
		t.Run(name, func(t *testing.T) {
			wait := givingUpAfter(way, usualTimeout/10) // long before a master times out
			onFiveMasters(t, seeds(1), func(s *situation) {
				var outages atomic.Int64
				countOutages := func(_ string, err error) {
					if errors.Is(err, redlock.ErrNoQuorum) {
						outages.Add(1)
					}
				}
				c := s.nearClient(redlock.WithTrace(&redlock.Trace{Refused: countOutages}))
				c.BreakLinks(world.Partition, majorityOfFive...)

				for elapsed := range 5 { // the alert must not resolve while the outage lasts
					s.keepCalling(c, wait, second, s.wantReason(redlock.ErrNoQuorum))
					traced := outages.Swap(0)
					assert.Positive(s, traced, "attempts traced as an outage in second %d", elapsed)
				}
			})
		})
	}
}

// A caller may dispose of its own trace once the call has returned, for example by closing a channel
// that Refused sends to. The late report therefore belongs to the client's trace alone.
func TestTraceOfACallGetsNoRefusalAfterTheCallHasReturned(t *testing.T) {
	for _, callHasRefused := range []bool{true, false} {
		t.Run(fmt.Sprintf("the call's trace has Refused: %t", callHasRefused), func(t *testing.T) {
			onFiveMasters(t, seeds(1), func(s *situation) {
				var ofClient, ofCall refusalLog
				c := s.nearClient(redlock.WithTrace(&redlock.Trace{Refused: ofClient.add}))
				c.BreakLinks(world.Partition, majorityOfFive...)
				callTrace := new(redlock.Trace)
				if callHasRefused {
					callTrace.Refused = ofCall.add
				}
				ctx, cancel := context.WithTimeout(s.ctx, usualTimeout/10)
				defer cancel()

				c.TryAcquire(ctx, "lock", redlock.WithTrace(callTrace))
				duringTheCall := ofCall.take()
				assert.Len(s, ofClient.take(), 1, "the client's refusals during the call")
				waitForLateTraces()

				assert.Equal(s, callHasRefused, len(duringTheCall) == 1, "refusals: %v", duringTheCall)
				assert.Empty(s, ofCall.take(), "refusals after the call")
				late := ofClient.take()
				require.Len(s, late, 1)
				assert.ErrorIs(s, late[0], redlock.ErrNoQuorum)
			})
		})
	}
}

// A refusalLog collects the errors that Trace.Refused receives.
type refusalLog struct {
	mu   sync.Mutex
	errs []error
}

func (l *refusalLog) add(_ string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.errs = append(l.errs, err)
}

// take returns the errors so far, and clears the log.
func (l *refusalLog) take() (errs []error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	errs, l.errs = l.errs, nil
	return errs
}

// The command "redlock run" needs the votes to decide whether an interrupted attempt left keys.
func TestTraceGetsTheVotesOfACanceledAttemptButLogsNoWarning(t *testing.T) {
	const trip = 10 * ms
	onFiveMasters(t, seeds(1), func(s *situation) {
		var log strings.Builder
		var refusals []error
		trace := redlock.JoinTraces(
			redlock.LogTrace(slog.New(slog.NewTextHandler(&log, nil))),
			&redlock.Trace{Refused: func(_ string, err error) { refusals = append(refusals, err) }})
		c := s.clientAt(trip)
		ctx, cancel := context.WithCancel(s.ctx)
		time.AfterFunc(trip/2, cancel) // while the requests are in flight

		c.Acquire(ctx, "lock", redlock.WithTrace(trace))
		waitForLateTraces()

		require.Len(s, refusals, 1)
		assert.ErrorIs(s, refusals[0], context.Canceled)
		assert.ErrorAs(s, refusals[0], new(*redlock.QuorumError), "a QuorumError carries the votes")
		assert.Empty(s, log.String())
	})
}
