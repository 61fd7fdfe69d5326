package sim

import (
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

func (c *scriptClient) Die() (string, error) {
	c.world.kernel.crash(&c.host)
	return "", nil
}

func (c *scriptClient) Stop() (string, error) {
	if c.host.crashed || c.host.paused > 0 {
		return "", fmt.Errorf("%w: client %s is not running", errNoEffect, c.name)
	}
	c.world.kernel.stop(&c.host)
	return "", nil
}

// Continue resumes the client. It waits for a paused step to finish, but not for a workload.
func (c *scriptClient) Continue() (*chaos.Grant, error) {
	if c.host.paused == 0 {
		return nil, fmt.Errorf("client %s is not paused", c.name)
	}
	c.world.kernel.resumeHost(&c.host)
	t := c.task
	if t == nil || !t.stopped {
		return nil, nil
	}
	t.stopped = false
	if t == c.workload {
		return nil, nil
	}
	err := c.wait(t)
	return t.grant, err
}

// Suspend pauses the client for d. Only its wall clock counts that time, as on a system that has
// no boot-time clock.
func (c *scriptClient) Suspend(d time.Duration) (string, error) {
	if _, err := c.Stop(); err != nil {
		return "", err
	}
	before := c.clock.elapsed()
	c.backend.Wait(d)
	suspended := c.clock.elapsed() - before
	c.clock.boot -= suspended
	c.clock.offset += suspended
	c.world.kernel.resumeHost(&c.host)
	return "", nil
}

// onLinks applies change to the client's link to each of the named masters.
func (c *scriptClient) onLinks(masters []string, change func(*link)) (string, error) {
	for _, name := range masters {
		if _, err := c.backend.Master(name); err != nil {
			return "", err
		}
		change(&c.links[masterIndex(name)])
	}
	return "", nil
}

func (c *scriptClient) Partition(masters ...string) (string, error) {
	return c.onLinks(masters, func(l *link) { l.cut = true })
}

func (c *scriptClient) Heal(masters ...string) (string, error) {
	return c.onLinks(masters, func(l *link) { l.cut = false })
}

func (c *scriptClient) Delay(d time.Duration, masters ...string) (string, error) {
	return c.onLinks(masters, func(l *link) { l.distance = d })
}

func (c *scriptClient) LoseReply(master string) (string, error) {
	return c.onLinks([]string{master}, func(l *link) { l.breaks = true })
}

func (c *scriptClient) LostReply(master string) (proof string, err error) {
	broke := c.links[masterIndex(master)].broke
	if broke == 0 {
		return "", fmt.Errorf("%w: no connection broke", errNoEffect)
	}
	return fmt.Sprintf("broken connections: %d", broke), nil
}

func (c *scriptClient) StepClock(d time.Duration) (string, error) {
	c.clock.offset += d
	return "", nil
}

func (c *scriptClient) SetClockRate(rate float64) (string, error) {
	if rate <= 0 {
		return "", fmt.Errorf("a clock cannot run at rate %v", rate)
	}
	c.clock.setRate(rate)
	return "", nil
}
