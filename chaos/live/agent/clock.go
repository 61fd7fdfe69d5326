package agent

import (
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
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
