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

	"github.com/quorumlock/quorumlock/redlock"
)

// waysToLock has each kind of lock, and a set of locks. Each call is limited by a deadline.
var waysToLock = map[string]boundedWait{
	"writer": {kind: writer, deadline: true},
	"reader": {kind: reader, deadline: true},
	"slots":  {kind: 2, deadline: true},
	"set":    {kind: writer, all: true, deadline: true},
}

// forbidOutages returns a trace that fails the test if an attempt or a call is traced as an outage.
func (s *situation) forbidOutages() redlock.Option {
	check := func(what string, err error) {
		if errors.Is(err, redlock.ErrNoQuorum) {
			s.Errorf("%s is traced as an outage: %v", what, err)
		}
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
		wait.limit = trip / 2
		t.Run(name, func(t *testing.T) {
			onFiveMasters(t, 1, func(s *situation) {
				c := s.clientAt(trip, s.forbidOutages())

				s.stream(c, wait, second, s.wantReason(redlock.ErrNoQuorum))
				time.Sleep(2 * usualTimeout) // for late calls of the trace
			})
		})
	}
}

func TestTraceReportsNoOutageIfClientsCompeteOnHealthyMasters(t *testing.T) {
	const trip = 10 * ms
	for name, wait := range waysToLock {
		t.Run(name, func(t *testing.T) {
			onFiveMasters(t, 4, func(s *situation) {
				clients := s.clientsWithin(4, trip, s.forbidOutages())

				var callers sync.WaitGroup
				for _, c := range clients {
					wait := wait
					wait.limit = s.upTo(4 * trip)
					callers.Go(func() { s.stream(c, wait, second, func(error) {}) })
				}
				callers.Wait()
				time.Sleep(2 * usualTimeout) // for late calls of the trace
			})
		})
	}
}

func TestTraceReportsHangingMastersEvenIfEveryCallerLeavesEarly(t *testing.T) {
	for name, wait := range waysToLock {
		wait.limit = usualTimeout / 10
		t.Run(name, func(t *testing.T) {
			onFiveMasters(t, 1, func(s *situation) {
				var outages atomic.Int64
				countOutages := func(_ string, err error) {
					if errors.Is(err, redlock.ErrNoQuorum) {
						outages.Add(1)
					}
				}
				c := s.nearClient(redlock.WithTrace(&redlock.Trace{Refused: countOutages}))
				c.breakLinks(partition, 0, 1, 2)

				for elapsed := range 5 { // the alert must not resolve while the outage lasts
					s.stream(c, wait, second, s.wantReason(redlock.ErrNoQuorum))
					if outages.Swap(0) == 0 {
						s.Errorf("no attempt was traced as an outage in second %d", elapsed)
					}
				}
			})
		})
	}
}

// redlock run needs the votes to decide whether an interrupted attempt may have left keys.
func TestTraceGetsTheVotesOfACanceledAttemptButLogsNoWarning(t *testing.T) {
	const trip = 10 * ms
	onFiveMasters(t, 1, func(s *situation) {
		var log strings.Builder
		var refusals []error
		trace := redlock.JoinTraces(
			redlock.LogTrace(slog.New(slog.NewTextHandler(&log, nil))),
			&redlock.Trace{Refused: func(_ string, err error) { refusals = append(refusals, err) }})
		c := s.clientAt(trip)
		ctx, cancel := context.WithCancel(s.ctx)
		time.AfterFunc(trip/2, cancel)

		c.Acquire(ctx, "lock", redlock.WithTrace(trace))
		time.Sleep(2 * usualTimeout) // for late calls of the trace

		if len(refusals) != 1 {
			s.Fatalf("got the refusals %v, want one", refusals)
		}
		if !errors.Is(refusals[0], context.Canceled) {
			s.Errorf("got %v, want context.Canceled", refusals[0])
		}
		if !errors.As(refusals[0], new(*redlock.QuorumError)) {
			s.Errorf("got %v, want a QuorumError", refusals[0])
		}
		if log.Len() > 0 {
			s.Errorf("got the log %q, want none", &log)
		}
	})
}
