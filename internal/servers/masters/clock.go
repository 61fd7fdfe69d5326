package masters

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"
)

// A ClockStep records the observed effect of stepping a master's wall clock.
type ClockStep struct {
	Before, After time.Time     // Redis TIME immediately before and after the step
	Moved         time.Duration // size of the step, excluding time elapsed between the readings
}

func (s ClockStep) String() string {
	const layout = "15:04:05.000"
	return fmt.Sprintf("TIME %s -> %s (moved %+.3f s)",
		s.Before.Format(layout), s.After.Format(layout), s.Moved.Seconds())
}

// A reading is a sample of a master's wall clock, along with the local times at which the request
// was sent and the reply received.
type reading struct{ wall, sent, received time.Time }

func (r reading) roundTrip() time.Duration { return r.received.Sub(r.sent) }
func (r reading) middle() time.Time        { return r.sent.Add(r.roundTrip() / 2) }

// readClock samples Redis TIME a few times and returns the reading with the shortest round trip. It
// stops early once a round trip is fast enough.
func readClock(ctx context.Context, client *redis.Client) (best reading, err error) {
	const attempts, fast = 5, 5 * time.Millisecond
	for i := range attempts {
		r := reading{sent: time.Now()}
		if r.wall, err = client.Time(ctx).Result(); err != nil {
			return reading{}, err
		}
		r.received = time.Now()
		if i == 0 || r.roundTrip() < best.roundTrip() {
			best = r
		}
		if best.roundTrip() <= fast {
			break
		}
	}
	return best, nil
}

// awaitClock polls a recently changed clock until check accepts a reading, because Valkey 9 takes a
// millisecond to reflect a change. After a few attempts, it returns the last error.
func awaitClock(ctx context.Context, client *redis.Client, check func(reading) error) error {
	const attempts = 10
	for attempt := 1; ; attempt++ {
		r, err := readClock(ctx, client)
		if err != nil {
			return NoEffect("the clock cannot be read after the step: %w", err)
		}
		if err := check(r); err == nil || attempt == attempts {
			return err
		}
		time.Sleep(time.Millisecond)
	}
}

// clockTolerance is the error allowed when verifying a step. It covers slewing of the host's clock
// and the microsecond resolution of TIME.
const clockTolerance = 10 * time.Millisecond

// proveStep calls step to move a master's clock by d and verifies the effect. If verification
// fails, it steps the clock back.
func proveStep(ctx context.Context, client *redis.Client, d time.Duration, step func(time.Duration) error) (ClockStep, error) {
	if d.Abs() < 2*clockTolerance {
		return ClockStep{}, Unsupported("a step of %v is too small to verify; the minimum is %v",
			d, 2*clockTolerance)
	}
	before, err := readClock(ctx, client)
	if err != nil {
		return ClockStep{}, NoEffect("the clock cannot be read before the step: %w", err)
	}
	if err := step(d); err != nil {
		return ClockStep{}, err
	}
	var s ClockStep
	err = awaitClock(ctx, client, func(after reading) (err error) {
		s, err = checkStep(before, after, d)
		return err
	})
	if err != nil {
		return s, errors.Join(err, step(-d))
	}
	return s, nil
}

// stepSince returns how far the clock was stepped between the reading before and r. It subtracts the
// time elapsed on the harness's monotonic clock, so the uncertainty comes only from the readings'
// round trips and from clockTolerance.
func (r reading) stepSince(before reading) (moved, uncertainty time.Duration) {
	passed := r.middle().Sub(before.middle())
	return r.wall.Sub(before.wall) - passed, (before.roundTrip()+r.roundTrip())/2 + clockTolerance
}

// checkStep returns an error unless the clock was stepped by d between the two readings.
func checkStep(before, after reading, d time.Duration) (ClockStep, error) {
	moved, uncertainty := after.stepSince(before)
	s := ClockStep{Before: before.wall, After: after.wall, Moved: moved}
	switch {
	case (s.Moved - d).Abs() > uncertainty:
		return s, NoEffect("the clock should have moved by %v, but moved by %v", d, s.Moved)
	case d.Abs() <= uncertainty: // a clock that did not move would pass too
		return s, NoEffect("a step of %v cannot be detected, because TIME took %v and %v",
			d, before.roundTrip(), after.roundTrip())
	}
	return s, nil
}
