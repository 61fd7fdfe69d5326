package chaos

import (
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// These steps make a clock wrong. On real servers, internal/servers/masters/clock.go steps a master's
// clock, and a client gets an adjustable clock from chaos/internal/live/agent.

// StepClock steps a master's wall clock by d.
func (s *Script) StepClock(master string, d time.Duration) {
	e := began(FaultClock, "clock")
	e.Amount = d
	s.watchingKey(master, e, fmt.Sprintf("its clock jumps by %+v", d), func(m BackendMaster) (string, error) {
		return m.StepClock(d)
	})
}

// SetCounter sets the lock's fencing counter on the given masters. This mimics an attempt that
// reached only those masters while their clocks were ahead.
func (s *Script) SetCounter(n redlock.Token, masters ...string) {
	for _, name := range masters {
		what := "its counter is ahead of the others"
		s.onMaster(name, began(FaultClock, "counter"), what, func(m BackendMaster) (string, error) {
			if err := m.SetCounter(n); err != nil {
				return "", err
			}
			key, err := m.Key()
			return fmt.Sprintf("the counter is %d", key.Counter), err
		})
	}
}

// StepClock steps the client's wall clock.
func (c *Client) StepClock(d time.Duration) {
	e := began(FaultClock, "client-clock")
	e.Amount = d
	c.fault(e, fmt.Sprintf("its wall clock jumps by %v", d), func(b BackendClient) (string, error) {
		return b.StepClock(d)
	})
}

// SetClockRate sets the rate of the client's wall and monotonic clocks. At 0.8, they run 20% slow.
func (c *Client) SetClockRate(rate float64) {
	what := fmt.Sprintf("its clocks run at %v times normal speed", rate)
	c.fault(began(FaultClock, "slow"), what, func(b BackendClient) (string, error) {
		return b.SetClockRate(rate)
	})
}
