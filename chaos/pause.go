package chaos

import (
	"fmt"
	"time"
)

// These steps stop a process without ending it, as a garbage collector or a hypervisor can.

// Stop pauses the client's process, as a long GC pause would.
func (c *Client) Stop() {
	c.fault(began(FaultPause, "pause"), "is paused (SIGSTOP)", BackendClient.Stop)
}

// Continue resumes the client's process and completes the acquisition it was paused in, if any.
func (c *Client) Continue() {
	c.script.do(func() error {
		c.recordResume()
		grant, err := c.backend.Continue()
		if err == nil && grant != nil {
			c.recordResult(grant)
		}
		return err
	})
}

func (c *Client) recordPause(text string) {
	c.record(Event{Kind: Began, Fault: FaultPause, FaultName: "pause", Text: text})
}

func (c *Client) recordResume() {
	c.record(Event{Kind: Ended, Fault: FaultPause, FaultName: "pause", Text: "resumes (SIGCONT)"})
}

// Suspend suspends the client's machine for d, which only its wall clock counts. A lock program is
// merely paused, because the harness cannot stop its monotonic clock.
func (c *Client) Suspend(d time.Duration) {
	c.fault(began(FaultPause, "suspend"), "its machine is suspended", noProof)
	what := fmt.Sprintf("its machine wakes up after %v", d)
	c.fault(ended(FaultPause, "suspend"), what, func(b BackendClient) (string, error) {
		return b.Suspend(d)
	})
}

// Hang pauses a master until [Script.Resume] is called. Its connections stay open.
func (s *Script) Hang(master string) {
	s.hadSilentMaster = true
	s.down[master] = true
	s.onMaster(master, began(FaultPause, "hang"), "hangs", BackendMaster.Hang)
}

// Resume undoes [Script.Hang]. The master then executes all the requests it has received.
func (s *Script) Resume(master string) {
	s.down[master] = false
	s.onMaster(master, ended(FaultPause, "hang"), "resumes", BackendMaster.Resume)
}

// StopInAcquire starts a single attempt and pauses the client's process at the given point.
func (c *Client) StopInAcquire(at Point) {
	c.script.do(func() error {
		c.record(Event{Kind: Asked})
		grant, err := c.backend.Acquire(0, at)
		switch {
		case err != nil:
			return err
		case grant != nil:
			return fmt.Errorf("client %s did not reach breakpoint %s while acquiring the lock: %s", c.name, at, grant)
		}
		c.recordPause(fmt.Sprintf("is paused (SIGSTOP) at breakpoint %q while acquiring the lock", at))
		return nil
	})
}

// StopInLeave leaves the critical section and pauses the client's process at the given point in the
// release.
func (c *Client) StopInLeave(at Point) {
	c.RequireLease()
	c.script.do(func() error {
		c.inside = false
		c.record(Event{Kind: Left})
		if err := c.backend.Release(at); err != nil {
			return err
		}
		c.recordPause(fmt.Sprintf("is paused (SIGSTOP) at breakpoint %q while releasing the lock", at))
		return nil
	})
}

// PauseInAcquire starts an attempt, runs the function before, and then pauses the client for the
// given duration. It reports whether the attempt finished after the pause.
func (c *Client) PauseInAcquire(before func(), pause time.Duration) (paused bool) {
	s := c.script
	c.beginCall(func() error {
		c.record(Event{Kind: Asked})
		return c.backend.StartAcquire()
	})
	before()
	c.Stop()
	s.Wait(pause)
	continued := s.Now()
	c.Continue()
	s.do(func() error {
		grant, err := c.backend.AwaitAcquire()
		if err == nil {
			c.recordResult(grant)
			paused = grant.At > continued
		}
		return err
	})
	return paused
}

// PauseInExtend leaves the critical section, starts an extension, runs the function before, pauses
// the client for the given duration, and finally releases the lock. It reports whether the
// extension claimed success with no time left on the lease.
func (c *Client) PauseInExtend(before func(), pause time.Duration) (tooLate bool) {
	s := c.script
	extending, ok := c.backend.(ExtendingClient)
	s.Require(ok, errRealOnly.Error())
	s.Require(c.inside, "client "+c.name+" has no lock to extend")
	c.LeaveAfter(func() {
		c.beginCall(func() error {
			c.record(Event{Kind: Said, Text: "begins an extension"})
			return extending.StartExtend()
		})
		before()
		c.Stop()
		s.Wait(pause)
		c.Continue()
		s.do(func() error {
			grant, err := extending.AwaitExtend()
			if tooLate = err == nil && grant.TooLate; tooLate {
				c.record(Event{Kind: Said, Text: "reports a successful extension, but no time remains"})
			}
			return err
		})
	})
	return tooLate
}

// beginCall starts a call and waits for the client to send its first request. Otherwise, on a busy
// machine, the client could be paused before the call rather than during it. The wait is limited to
// one lease, because a lock may return without sending anything.
func (c *Client) beginCall(start func() error) {
	s := c.script
	observed, ok := c.backend.(observedClient)
	if !ok {
		s.do(start)
		return
	}
	before := observed.BytesSent()
	end := s.Now() + s.TTL
	s.do(start)
	for s.Running() && observed.BytesSent() == before && s.Now() < end {
		s.Wait(time.Millisecond)
	}
}

// An observedClient is a [BackendClient] whose network traffic the harness can see.
type observedClient interface {
	BytesSent() int64 // total for all servers, including bytes lost in the network
}
