package agent

import (
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
)

// Faults injected into the client's clock are verified against the machine's clock.

func (p *process) stepClock(d time.Duration) reply {
	before := p.clockOffset()
	p.clock.Step(d)
	moved := p.clockOffset() - before
	// The tolerance allows for the process being descheduled between the readings.
	if tolerance := d.Abs() / 10; (moved - d).Abs() > tolerance {
		return failed(masters.NoEffect("the client's wall clock moved by %v", moved))
	}
	return reply{Proof: p.describeOffset()}
}

// clockOffset returns how far the client's wall clock is ahead of the machine's.
func (p *process) clockOffset() time.Duration { return time.Until(p.clock.Now().Wall) }

func (p *process) describeOffset() string {
	offset, direction := p.clockOffset(), "ahead of"
	if offset < 0 {
		offset, direction = -offset, "behind"
	}
	return fmt.Sprintf("it is %.3f s %s the machine's clock", offset.Seconds(), direction)
}

func (p *process) setClockRate(rate float64) reply {
	if err := p.clock.SetRate(rate); err != nil {
		return failed(err)
	}
	p.clockRate = rate
	const (
		measured  = 50 * time.Millisecond // by the machine's clock
		tolerance = 0.001
	)
	machineBefore, ownBefore := p.readClocks()
	time.Sleep(measured)
	machineAfter, ownAfter := p.readClocks()
	machine := machineAfter - machineBefore
	own := ownAfter - ownBefore
	if seen := own.Seconds() / machine.Seconds(); seen < rate-tolerance || seen > rate+tolerance {
		return failed(masters.NoEffect("in %v, the client's clock advanced by %v", machine, own))
	}
	return reply{Proof: fmt.Sprintf("in %.1f ms, the clock advanced by %.1f ms", machine.Seconds()*1e3, own.Seconds()*1e3)}
}

// A suspension holds the clock readings at the start of a suspend.
type suspension struct{ machine, own time.Duration }

// suspendClock stops the client's clocks until resumeClock is called.
func (p *process) suspendClock() reply {
	const standstill = 1e-9 // a rate must be positive
	err := p.clock.SetRate(standstill)
	p.suspended.machine, p.suspended.own = p.readClocks()
	return reply{}.withError(err)
}

// resumeClock restarts the client's clocks, and lets only the wall clock catch up.
func (p *process) resumeClock() reply {
	machine, own := p.readClocks()
	passed := machine - p.suspended.machine
	counted := (own - p.suspended.own).Round(time.Millisecond)
	if counted > 0 {
		return failed(masters.NoEffect("the client's monotonic clock advanced by %v", counted))
	}
	err := p.clock.SetRate(p.clockRate)
	p.clock.Step(time.Duration(float64(passed) * p.clockRate))
	proof := fmt.Sprintf("emulated by SIGSTOP; its monotonic clock stood still for %v", passed.Round(time.Millisecond))
	return reply{Proof: proof}.withError(err)
}

// readClocks reads the machine's and the client's clocks as close together as possible, retrying if
// the process was interrupted between the readings.
func (p *process) readClocks() (machine, own time.Duration) {
	const attempts, fast = 100, 10 * time.Microsecond
	for range attempts {
		before := p.Elapsed()
		own = p.clock.Now().Boot
		machine = p.Elapsed()
		if machine-before < fast {
			break
		}
	}
	return machine, own
}
