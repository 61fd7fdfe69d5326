package chaos

import (
	"fmt"
	"strings"
	"time"
)

// Stop pauses the client's process, as a long GC pause would.
func (c *Client) Stop() { c.fault(Began, FaultPause, "is paused (SIGSTOP)", BackendClient.Stop) }

// Continue resumes the client's process and completes the acquisition it was paused in, if any.
func (c *Client) Continue() {
	c.script.do(func() error {
		c.record(Event{Kind: Ended, Fault: FaultPause, Text: "resumes (SIGCONT)"})
		grant, err := c.backend.Continue()
		if err == nil && grant != nil {
			c.recordResult(grant)
		}
		return err
	})
}

func (c *Client) recordPause(text string) {
	c.record(Event{Kind: Began, Fault: FaultPause, Text: text})
}

// Suspend suspends the client's machine for d.
func (c *Client) Suspend(d time.Duration) {
	c.fault(Began, FaultPause, "its machine is suspended", noProof)
	what := fmt.Sprintf("its machine wakes up after %v", d)
	c.fault(Ended, FaultPause, what, func(b BackendClient) (string, error) {
		return b.Suspend(d)
	})
}

// Die kills the client's process.
func (c *Client) Die() {
	c.fault(Died, FaultKill, "dies (SIGKILL)", BackendClient.Die)
	c.inside = false
}

// Partition drops all packets between the client and the given masters.
func (c *Client) Partition(masters ...string) {
	if len(masters) > 0 {
		c.script.hadSilentMaster = true
		what := "is partitioned from " + strings.Join(masters, ", ")
		c.fault(Began, FaultPartition, what, func(b BackendClient) (string, error) {
			return b.Partition(masters...)
		})
	}
}

// Heal undoes [Client.Partition] for the given masters.
func (c *Client) Heal(masters ...string) {
	what := "can reach " + strings.Join(masters, ", ") + " again"
	c.fault(Ended, FaultPartition, what, func(b BackendClient) (string, error) {
		return b.Heal(masters...)
	})
}

// LoseReply drops the reply to the client's next request to master and breaks the connection.
func (c *Client) LoseReply(master string) {
	c.fault(Began, FaultPacket, "will lose the next reply from "+master, func(b BackendClient) (string, error) {
		return b.LoseReply(master)
	})
}

// ExpectLostReply fails unless [Client.LoseReply] actually dropped a reply.
func (c *Client) ExpectLostReply(master string) {
	c.fault(Ended, FaultPacket, "lost a reply from "+master, func(b BackendClient) (string, error) {
		return b.LostReply(master)
	})
}

// StepClock steps the client's wall clock.
func (c *Client) StepClock(d time.Duration) {
	what := fmt.Sprintf("its wall clock jumps by %v", d)
	c.fault(Began, FaultClock, what, func(b BackendClient) (string, error) {
		return b.StepClock(d)
	})
}

// SetClockRate sets the rate of the client's wall and monotonic clocks. At 0.8, they run 20% slow.
func (c *Client) SetClockRate(rate float64) {
	what := fmt.Sprintf("its clocks run at %v times normal speed", rate)
	c.fault(Began, FaultClock, what, func(b BackendClient) (string, error) {
		return b.SetClockRate(rate)
	})
}

// fault injects or clears a client fault.
func (c *Client) fault(kind Kind, fault FaultKind, what string, act func(BackendClient) (proof string, err error)) {
	c.script.fault(Event{Actor: c.name, Kind: kind, Fault: fault}, what, func() (string, error) {
		return act(c.backend)
	})
}

// noProof is the action for an event that is only recorded, because the step after it does the
// work.
func noProof(BackendClient) (string, error) { return "", nil }

// StartWorkload starts the given number of workload iterations in the background. Each iteration
// acquires the lock, reads, writes and releases.
func (c *Client) StartWorkload(times int) {
	c.script.do(func() error {
		c.record(Event{Kind: Said, Text: fmt.Sprintf("starts its workload of up to %d writes", times)})
		_, err := c.backend.StartWorkload(c.script.workload, times, "")
		return err
	})
}

// StartWorkloadAndStop is like [Client.StartWorkload] but pauses the client's process before its
// first write.
func (c *Client) StartWorkloadAndStop(times int) {
	what := "starts its workload and is paused (SIGSTOP) before its first write"
	c.fault(Began, FaultPause, what, func(b BackendClient) (string, error) {
		return b.StartWorkload(c.script.workload, times, BeforeWrite)
	})
}

// WaitWorkload waits for the workload to finish and returns the number of acknowledged writes.
func (c *Client) WaitWorkload() (writes int) {
	c.script.do(func() (err error) {
		writes, err = c.backend.WaitWorkload()
		c.record(Event{Kind: Said, Text: fmt.Sprintf("finishes its workload after %d writes", writes)})
		return err
	})
	return writes
}
