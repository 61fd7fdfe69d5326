package simtest

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
)

// The readers were told to sleep for the writer's whole lease. When the writer releases during its
// hold, each of them must learn that the lock will be free sooner.
func TestReadersEnterTogetherAfterAMinimumHold(t *testing.T) {
	const (
		readers = 20
		minHold = 2 * second
		// A reader that is told just before the hold expires polls about 100 ms later. One by one, the
		// readers would need that long each.
		allowedDelay = 200 * ms
	)
	longLease := redlock.WithTTL(5 * minHold)
	tests := []struct {
		name           string
		releaseAt      time.Duration
		writerLeavesAt time.Duration // when a writer ahead of the readers gives up; 0 if there is none
	}{
		{name: "early release", releaseAt: minHold / 2},
		{name: "release just before the hold expires", releaseAt: minHold - 20*ms},
		{name: "a writer ahead gives up during the hold", releaseAt: minHold / 2, writerLeavesAt: minHold * 3 / 4},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			onThreeMasters(t, seeds(2), func(s *situation) {
				clients := s.clientsWithin(2+readers, nearTrip, longLease)
				holder, writerAhead, readingClients := clients[0], clients[1], clients[2:]
				l := s.mustAcquire(holder, plan.Writer, redlock.WithMinHold(minHold))
				time.AfterFunc(tt.releaseAt, func() { assert.NoError(s, l.Release(s.ctx)) })
				free := s.Now() + minHold
				var callers sync.WaitGroup
				if tt.writerLeavesAt > 0 {
					ctx, cancel := context.WithTimeout(s.ctx, tt.writerLeavesAt)
					defer cancel()
					callers.Go(func() { writerAhead.Acquire(ctx, "lock") })
					time.Sleep(minHold / 10) // the writer is now first in line
				}

				for _, c := range readingClients {
					callers.Go(func() {
						_, err := c.Acquire(s.ctx, "lock", plan.Reader.Option())
						assert.NoError(s, err)
					})
				}
				callers.Wait()

				assert.InDelta(s, free, s.Now(), float64(allowedDelay), "when the last reader entered")
			})
		})
	}
}
