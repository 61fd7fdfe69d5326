//go:build long

package masters_test

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
)

func TestStepClockProvesSmallStepsAndRefusesSmallerOnEachKind(t *testing.T) {
	onEachClock(t, func(t *testing.T, m *masters.Master) {
		for _, d := range []time.Duration{500 * time.Millisecond, -500 * time.Millisecond} {
			step, err := m.StepClock(bounded(t), d)
			must(t, err)
			if off := (step.Moved - d).Abs(); off > d.Abs()/2 {
				t.Errorf("asked for %v, got %v", d, step)
			}
		}
		for _, d := range []time.Duration{0, time.Millisecond, -time.Millisecond} {
			mustBe(t, errorOf(m.StepClock(bounded(t), d)), masters.ErrUnsupported)
		}
	})
}

func TestRestartWaitsForItsPortOnEachKind(t *testing.T) {
	onEachMaster(t, func(t *testing.T, m *masters.Master) {
		ctx := bounded(t)
		must(t, m.Kill(ctx))
		other, err := net.Listen("tcp", m.Addr())
		must(t, err)
		defer other.Close()
		short, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		defer cancel()
		mustBe(t, m.Restart(short), masters.ErrPortTaken)
		restarted := make(chan error)
		go func() { restarted <- m.Restart(ctx) }()
		other.Close()
		must(t, <-restarted)
		do(t, m, "PING")
	})
}
