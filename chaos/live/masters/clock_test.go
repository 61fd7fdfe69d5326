//go:build long

package masters

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

var (
	bounded = testenv.Bounded
	must    = testenv.NoError
	mustBe  = testenv.ErrorIs
	mustSay = testenv.ErrorContains
)

func TestStringOfAClockStepIsOneLine(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 678e6, time.UTC)
	s := ClockStep{Before: at, After: at.Add(time.Minute + time.Millisecond), Moved: time.Minute}
	if got, want := s.String(), "TIME 03:04:05.678 -> 03:05:05.679 (moved +60.000 s)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// lateClock replies to TIME in place of a server. It shows a step only at the third reading.
type lateClock struct {
	offset time.Duration
	shown  [3]time.Duration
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
	_, err := proveStep(bounded(t), client, time.Hour, func(d time.Duration) error { clock.offset += d; return nil })
	must(t, err)
}

func TestCheckStepIgnoresTheTimeThatPassed(t *testing.T) {
	const ms, s = time.Millisecond, time.Second
	start := time.Now()
	// read returns a reading at a time of the harness, of a clock that is off, with a round trip.
	read := func(at, off, roundTrip time.Duration) reading {
		sent := start.Add(at)
		return reading{wall: sent.Add(roundTrip/2 + off), sent: sent, received: sent.Add(roundTrip)}
	}
	for name, c := range map[string]struct {
		before, after reading
		d             time.Duration
		proved        bool
	}{
		"forward":                    {read(0, 0, ms), read(2*ms, 60*s, ms), 60 * s, true},
		"back":                       {read(0, 0, ms), read(2*ms, -60*s, ms), -60 * s, true},
		"from a clock that is off":   {read(0, 9*s, ms), read(2*ms, 10*s, ms), s, true},
		"half a second":              {read(0, 0, ms), read(2*ms, 500*ms, ms), 500 * ms, true},
		"half, after a long while":   {read(0, 0, ms), read(40*s, 500*ms, ms), 500 * ms, true},
		"not at all":                 {read(0, 0, ms), read(2*ms, 0, ms), 500 * ms, false},
		"only time has passed":       {read(0, 0, ms), read(500*ms, 0, ms), 500 * ms, false},
		"the wrong way":              {read(0, 0, ms), read(2*ms, 60*s, ms), -60 * s, false},
		"not far enough":             {read(0, 0, ms), read(2*ms, 50*s, ms), 60 * s, false},
		"too far":                    {read(0, 0, ms), read(2*ms, 70*s, ms), 60 * s, false},
		"lost in slow answers":       {read(0, 0, 2*s), read(2*s, 500*ms, 2*s), 500 * ms, false},
		"not at all, slow answers":   {read(0, 0, 2*s), read(2*s, 0, 2*s), 500 * ms, false},
		"large against slow answers": {read(0, 0, 2*s), read(2*s, 60*s, 2*s), 60 * s, true},
	} {
		t.Run(name, func(t *testing.T) {
			p, err := checkStep(c.before, c.after, c.d)
			if c.proved {
				must(t, err)
				return
			}
			mustBe(t, err, ErrNoEffect)
			t.Log(p, err)
		})
	}
}
