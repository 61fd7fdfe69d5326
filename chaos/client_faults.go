package chaos

import (
	"fmt"
	"strings"
	"time"
)

// Stop stops the client's process, like a long pause of a garbage collector.
func (c *Client) Stop() { c.fault(Began, FaultPause, "is stopped (SIGSTOP)", BackendClient.Stop) }

// Continue continues the client's process, and its acquire if it was stopped there.
func (c *Client) Continue() {
	c.script.do(func() error {
		c.saw(Event{Kind: Ended, Fault: FaultPause, Text: "continues (SIGCONT)"})
		grant, err := c.backend.Continue()
		if err == nil && grant != nil {
			c.sawResult(grant)
		}
		return err
	})
}

func (c *Client) sawStop(text string) { c.saw(Event{Kind: Began, Fault: FaultPause, Text: text}) }

// Suspend suspends the client's machine for a time.
func (c *Client) Suspend(d time.Duration) {
	c.fault(Began, FaultPause, "its machine is suspended", noProof)
	c.fault(Ended, FaultPause, fmt.Sprintf("its machine wakes up after %v", d), func(b BackendClient) (string, error) { return b.Suspend(d) })
}

// Die kills the client's process.
func (c *Client) Die() {
	c.fault(Died, FaultKill, "dies (SIGKILL)", BackendClient.Die)
	c.inside = false
}

// Partition loses all packets between the client and some masters.
func (c *Client) Partition(masters ...string) {
	if len(masters) > 0 {
		c.script.silenced = true
		c.fault(Began, FaultPartition, "is cut off from "+strings.Join(masters, ", "), func(b BackendClient) (string, error) { return b.Partition(masters...) })
	}
}

// Heal ends Partition.
func (c *Client) Heal(masters ...string) {
	c.fault(Ended, FaultPartition, "reaches "+strings.Join(masters, ", ")+" again", func(b BackendClient) (string, error) { return b.Heal(masters...) })
}

// LoseReply loses the reply to the client's next request to a master, and the connection with it.
func (c *Client) LoseReply(master string) {
	c.fault(Began, FaultPacket, "will lose the next reply of "+master, func(b BackendClient) (string, error) { return b.LoseReply(master) })
}

// ExpectLostReply fails unless the reply of LoseReply was lost.
func (c *Client) ExpectLostReply(master string) {
	c.fault(Ended, FaultPacket, "has lost a reply of "+master, func(b BackendClient) (string, error) { return b.LostReply(master) })
}

// StepClock steps the client's wall clock.
func (c *Client) StepClock(d time.Duration) {
	c.fault(Began, FaultClock, fmt.Sprintf("its wall clock is stepped by %v", d), func(b BackendClient) (string, error) { return b.StepClock(d) })
}

// SetClockRate changes the rate of both clocks of the client: 0.8 is slow by 20 %.
func (c *Client) SetClockRate(rate float64) {
	c.fault(Began, FaultClock, fmt.Sprintf("its clocks run at %v of their speed", rate), func(b BackendClient) (string, error) { return b.SetClockRate(rate) })
}

// fault injects or ends a fault of the client.
func (c *Client) fault(kind Kind, fault FaultKind, what string, act func(BackendClient) (proof string, err error)) {
	c.script.fault(Event{Actor: c.name, Kind: kind, Fault: fault}, what, func() (string, error) { return act(c.backend) })
}

func noProof(BackendClient) (string, error) { return "", nil }

// StartWorkload starts so many iterations of the workload: acquire, read, write, release. They run beside the next steps.
func (c *Client) StartWorkload(times int) {
	c.script.do(func() error {
		c.saw(Event{Kind: Said, Text: fmt.Sprintf("starts its workload, with up to %d writes", times)})
		_, err := c.backend.StartWorkload(c.script.workload, times, "")
		return err
	})
}

// StartWorkloadAndStop is StartWorkload, and stops the client's process before its first write.
func (c *Client) StartWorkloadAndStop(times int) {
	c.fault(Began, FaultPause, "starts its workload, and is stopped (SIGSTOP) before its first write", func(b BackendClient) (string, error) {
		return b.StartWorkload(c.script.workload, times, BeforeWrite)
	})
}

// WaitWorkload waits for the end of the workload, and returns the number of acknowledged writes.
func (c *Client) WaitWorkload() (writes int) {
	c.script.do(func() (err error) {
		writes, err = c.backend.WaitWorkload()
		c.saw(Event{Kind: Said, Text: fmt.Sprintf("has finished its workload, with %d writes", writes)})
		return err
	})
	return writes
}
