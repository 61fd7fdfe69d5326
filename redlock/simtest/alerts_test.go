package simtest

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
)

// Operators alert on ErrNoQuorum in a trace. It must therefore appear if masters fail, but not if a
// caller merely gives up before healthy masters can reply.

// waysToLock covers each kind of lock, and a set of locks. Each call is limited by a deadline.
var waysToLock = map[string]boundedWait{
	"writer": {kind: writer, deadline: true},
	"reader": {kind: reader, deadline: true},
	"slots":  {kind: twoSlots, deadline: true},
	"set":    {kind: writer, all: true, deadline: true},
}

// waitForLateTraces waits for the trace callbacks of attempts that outlive their callers.
func waitForLateTraces() { time.Sleep(2 * usualTimeout) }

// forbidOutages returns a trace that fails the test if an attempt or a call is traced as an outage.
func (s *situation) forbidOutages() redlock.Option {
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
	for name, wait := range waysToLock {
		wait.limit = trip / 2 // before any reply arrives
		t.Run(name, func(t *testing.T) {
			onFiveMasters(t, seeds(1), func(s *situation) {
				c := s.clientAt(trip, s.forbidOutages())

				s.keepCalling(c, wait, second, s.wantReason(redlock.ErrNoQuorum))
				waitForLateTraces()
			})
		})
	}
}

func TestTraceReportsNoOutageIfClientsCompeteOnHealthyMasters(t *testing.T) {
	const trip = 10 * ms
	ignoreResult := func(error) {} // only the trace matters
	for name, wait := range waysToLock {
		t.Run(name, func(t *testing.T) {
			onFiveMasters(t, seeds(4), func(s *situation) {
				clients := s.clientsWithin(4, trip, s.forbidOutages())

				var callers sync.WaitGroup
				for _, c := range clients {
					wait := wait
					wait.limit = s.upTo(4 * trip)
					callers.Go(func() { s.keepCalling(c, wait, second, ignoreResult) })
				}
				callers.Wait()
				waitForLateTraces()
			})
		})
	}
}

func TestTraceReportsHangingMastersEvenIfEveryCallerLeavesEarly(t *testing.T) {
	for name, wait := range waysToLock {
		wait.limit = usualTimeout / 10 // long before a master times out
		t.Run(name, func(t *testing.T) {
			onFiveMasters(t, seeds(1), func(s *situation) {
				var outages atomic.Int64
				countOutages := func(_ string, err error) {
					if errors.Is(err, redlock.ErrNoQuorum) {
						outages.Add(1)
					}
				}
				c := s.nearClient(redlock.WithTrace(&redlock.Trace{Refused: countOutages}))
				c.breakLinks(partition, majorityOfFive...)

				for elapsed := range 5 { // the alert must not resolve while the outage lasts
					s.keepCalling(c, wait, second, s.wantReason(redlock.ErrNoQuorum))
					traced := outages.Swap(0)
					assert.Positive(s, traced, "attempts traced as an outage in second %d", elapsed)
				}
			})
		})
	}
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
		time.AfterFunc(trip/2, cancel)

		c.Acquire(ctx, "lock", redlock.WithTrace(trace))
		waitForLateTraces()

		require.Len(s, refusals, 1)
		assert.ErrorIs(s, refusals[0], context.Canceled)
		assert.ErrorAs(s, refusals[0], new(*redlock.QuorumError))
		assert.Empty(s, log.String())
	})
}
