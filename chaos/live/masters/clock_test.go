//go:build long

package masters

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestClockStepPrintsOnOneLine(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 678e6, time.UTC)
	s := ClockStep{Before: at, After: at.Add(time.Minute + time.Millisecond), Moved: time.Minute}

	assert.Equal(t, "TIME 03:04:05.678 -> 03:05:05.679 (moved +60.000 s)", s.String())
}

// lateClock is a go-redis hook that replies to TIME in place of a server. A change of its offset
// shows only at the third reading.
type lateClock struct {
	offset time.Duration
	shown  [3]time.Duration // the offsets at the last three readings, oldest first
}

func (*lateClock) DialHook(next redis.DialHook) redis.DialHook { return next }

func (*lateClock) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (c *lateClock) ProcessHook(redis.ProcessHook) redis.ProcessHook {
	return func(_ context.Context, cmd redis.Cmder) error {
		c.shown = [3]time.Duration{c.shown[1], c.shown[2], c.offset}
		cmd.(*redis.TimeCmd).SetVal(time.Now().Add(c.shown[0]))
		return nil
	}
}

func TestProveStepWaitsForAClockThatChangesLate(t *testing.T) {
	var clock lateClock
	client := redis.NewClient(&redis.Options{Network: "unix", Addr: t.TempDir()}) // never dialed
	defer client.Close()
	client.AddHook(&clock)

	_, err := proveStep(testenv.Bounded(t), client, time.Hour, func(d time.Duration) error {
		clock.offset += d
		return nil
	})

	require.NoError(t, err)
}

func TestCheckStepIgnoresTheTimeThatPassed(t *testing.T) {
	const ms, s = time.Millisecond, time.Second
	start := time.Now()
	// read returns a reading, requested at the given time, of a clock that is wrong by offset.
	read := func(at, offset, roundTrip time.Duration) reading {
		sent := start.Add(at)
		return reading{wall: sent.Add(roundTrip/2 + offset), sent: sent, received: sent.Add(roundTrip)}
	}
	fast, slow := read(0, 0, ms), read(0, 0, 2*s) // first readings of a correct clock

	tests := []struct {
		name          string
		before, after reading
		step          time.Duration
		proved        bool
	}{
		{name: "forward", before: fast, after: read(2*ms, 60*s, ms), step: 60 * s, proved: true},
		{name: "back", before: fast, after: read(2*ms, -60*s, ms), step: -60 * s, proved: true},
		{name: "already wrong", before: read(0, 9*s, ms), after: read(2*ms, 10*s, ms), step: s, proved: true},
		{name: "small step", before: fast, after: read(2*ms, 500*ms, ms), step: 500 * ms, proved: true},
		{name: "small step, read late", before: fast, after: read(40*s, 500*ms, ms), step: 500 * ms, proved: true},

		{name: "no change", before: fast, after: read(2*ms, 0, ms), step: 500 * ms},
		{name: "only time has passed", before: fast, after: read(500*ms, 0, ms), step: 500 * ms},
		{name: "wrong direction", before: fast, after: read(2*ms, 60*s, ms), step: -60 * s},
		{name: "not far enough", before: fast, after: read(2*ms, 50*s, ms), step: 60 * s},
		{name: "too far", before: fast, after: read(2*ms, 70*s, ms), step: 60 * s},

		{name: "slow replies, small step", before: slow, after: read(2*s, 500*ms, 2*s), step: 500 * ms},
		{name: "slow replies, no change", before: slow, after: read(2*s, 0, 2*s), step: 500 * ms},
		{name: "slow replies, large step", before: slow, after: read(2*s, 60*s, 2*s), step: 60 * s, proved: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			proof, err := checkStep(tt.before, tt.after, tt.step)

			if tt.proved {
				assert.NoError(t, err)
			} else {
				assert.ErrorIs(t, err, ErrNoEffect, "proof: %v", proof)
			}
		})
	}
}
