package simtest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// Master 0's clock is 25 hours ahead, so by that clock a new lock looks more than a day old.
func TestOneWrongClockDoesNotMakeALockLookStuck(t *testing.T) {
	// Virtual time starts in the year 2000, and a token from that year shows no age.
	const toPresent = 25 * 365 * 24 * time.Hour
	tests := []struct {
		name string
		down []int
	}{
		{name: "one other master answers", down: []int{1}},
		{name: "no other master answers", down: []int{1, 2}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			onThreeMasters(t, seeds(1), func(s *situation) {
				for _, master := range s.Masters {
					master.StepClock(toPresent)
				}
				s.Masters[0].StepClock(25 * time.Hour)

				clients := s.clientsWithin(2, nearTrip, redlock.WithTTL(time.Minute))
				holder, rival := clients[0], clients[1]
				rival.LocalClock.Step(toPresent)
				require.NoError(s, s.mustAcquire(holder, plan.Writer).Extend(s.ctx))
				forbidStuck := redlock.WithTrace(&redlock.Trace{Stuck: func(_ string, err error) {
					assert.Fail(s, "a new lock was reported as stuck", "report: %v", err)
				}})

				time.AfterFunc(second, func() { rival.BreakLinks(world.Refusal, tt.down...) })
				_, err := rival.Acquire(s.ctx, "lock", forbidStuck, redlock.WithMaxWait(10*second))

				require.Error(s, err, "the rival acquired a held lock")
				assert.NotErrorAs(s, rival.CheckStuck(s.ctx, "lock"), new(*redlock.StuckError))
			})
		})
	}
}
