//go:build long

package masters

import (
	"cmp"
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

func TestClockStepPrintsOnOneLine(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 678e6, time.UTC)
	s := ClockStep{Before: at, After: at.Add(time.Minute + time.Millisecond), Moved: time.Minute}

	assert.Equal(t, "TIME 03:04:05.678 -> 03:05:05.679 (moved +60.000 s)", s.String())
}

// proveStep steps a clock, and then reads it to verify the step. Here the first two readings after the
// step still show the old time, so proveStep succeeds only if it keeps reading.
func TestProveStepWaitsForAClockThatChangesLate(t *testing.T) {
	var clock lateClock
	client := redis.NewClient(&redis.Options{Network: "unix", Addr: t.TempDir()}) // never dialed
	defer client.Close()
	client.AddHook(&clock)

	_, err := proveStep(testenv.Bounded(t), client, time.Hour, clock.step)

	require.NoError(t, err)
}

// lateClock is a go-redis hook that replies to TIME in place of a server. A change of its offset
// shows only at the third reading.
type lateClock struct {
	offset        time.Duration
	previous      time.Duration // the offset before the last step
	staleReadings int           // how many more readings show the previous offset
}

func (c *lateClock) step(d time.Duration) error {
	c.previous, c.staleReadings = c.offset, 2
	c.offset += d
	return nil
}

func (*lateClock) DialHook(next redis.DialHook) redis.DialHook { return next }

func (*lateClock) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (c *lateClock) ProcessHook(redis.ProcessHook) redis.ProcessHook {
	return func(_ context.Context, cmd redis.Cmder) error {
		shown := c.offset
		if c.staleReadings > 0 {
			c.staleReadings--
			shown = c.previous
		}
		cmd.(*redis.TimeCmd).SetVal(time.Now().Add(shown))
		return nil
	}
}

// A clockSample describes one TIME request to a master.
type clockSample struct {
	sentAt time.Duration // since the start of the test
	offset time.Duration // how far the master's clock is ahead
}

// reading returns the request's result, if the master reads its clock halfway through the round trip.
func (c clockSample) reading(start time.Time, roundTrip time.Duration) reading {
	sent := start.Add(c.sentAt)
	return reading{wall: sent.Add(roundTrip/2 + c.offset), sent: sent, received: sent.Add(roundTrip)}
}

// checkStep must tell a clock jump from the time that passed between two readings. It cannot detect
// a jump that is shorter than a round trip.
func TestCheckStepIgnoresTheTimeThatPassed(t *testing.T) {
	const ms, s = time.Millisecond, time.Second
	tests := []struct {
		name      string
		step      time.Duration // the jump that was requested
		before    clockSample   // by default, a correct clock at the start
		after     clockSample
		roundTrip time.Duration // by default, 1 ms
		wantErr   error
	}{
		// The offset changes by the requested step.
		{name: "forward", step: 60 * s, after: clockSample{sentAt: 2 * ms, offset: 60 * s}},
		{name: "back", step: -60 * s, after: clockSample{sentAt: 2 * ms, offset: -60 * s}},
		{name: "small step", step: 500 * ms, after: clockSample{sentAt: 2 * ms, offset: 500 * ms}},
		{name: "small step, read late", step: 500 * ms, after: clockSample{sentAt: 40 * s, offset: 500 * ms}},
		{
			name:   "already wrong",
			step:   s,
			before: clockSample{offset: 9 * s},
			after:  clockSample{sentAt: 2 * ms, offset: 10 * s},
		},

		// The offset stays the same, or changes by another amount.
		{name: "no change", step: 500 * ms, after: clockSample{sentAt: 2 * ms}, wantErr: ErrNoEffect},
		{name: "only time has passed", step: 500 * ms, after: clockSample{sentAt: 500 * ms}, wantErr: ErrNoEffect},
		{name: "wrong way", step: -60 * s, after: clockSample{sentAt: 2 * ms, offset: 60 * s}, wantErr: ErrNoEffect},
		{name: "too short", step: 60 * s, after: clockSample{sentAt: 2 * ms, offset: 50 * s}, wantErr: ErrNoEffect},
		{name: "too far", step: 60 * s, after: clockSample{sentAt: 2 * ms, offset: 70 * s}, wantErr: ErrNoEffect},

		// With a round trip of 2 s, a step of 500 ms cannot be verified even if it happened.
		{
			name:      "slow replies, small step",
			step:      500 * ms,
			after:     clockSample{sentAt: 2 * s, offset: 500 * ms},
			roundTrip: 2 * s,
			wantErr:   ErrNoEffect,
		},
		{
			name:      "slow replies, no change",
			step:      500 * ms,
			after:     clockSample{sentAt: 2 * s},
			roundTrip: 2 * s,
			wantErr:   ErrNoEffect,
		},
		{
			name:      "slow replies, large step",
			step:      60 * s,
			after:     clockSample{sentAt: 2 * s, offset: 60 * s},
			roundTrip: 2 * s,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			start, roundTrip := time.Now(), cmp.Or(tt.roundTrip, ms)
			before := tt.before.reading(start, roundTrip)
			after := tt.after.reading(start, roundTrip)

			proof, err := checkStep(before, after, tt.step)

			assert.ErrorIs(t, err, tt.wantErr, "proof: %v", proof)
		})
	}
}
