package chaos

import "fmt"

// A Workload is what clients do to the resource while they hold the lock. In every workload, a
// client reads a number and writes the next one. A number written twice means a lost increment, an
// item sold twice or an overwritten record.
type Workload string

const (
	// Counter increments a counter. The final value must include every acknowledged increment.
	Counter Workload = "counter"
	// Stock sells items one at a time until none are left. No item may be sold twice.
	Stock Workload = "stock"
	// Append adds a record to a log. The log must contain every acknowledged record.
	Append Workload = "append"
)

// Workloads returns all workloads.
func Workloads() []Workload { return []Workload{Counter, Stock, Append} }

// WorkloadByName returns the workload with the given name.
func WorkloadByName(name string) (Workload, error) {
	return ByName("workload", Workloads(), name, func(w Workload) string { return string(w) })
}

// Initial returns the resource's value before the first write, given the initial stock.
func (w Workload) Initial(items int) int {
	if w == Stock {
		return items
	}
	return 0
}

// Next returns the value to write after reading value. If no work remains, ok is false.
func (w Workload) Next(value int) (next int, ok bool) {
	if w == Stock {
		return value - 1, value > 0
	}
	return value + 1, true
}

// Means returns an explanation of the numbers in a run's events.
func (w Workload) Means() string {
	switch w {
	case Stock:
		return "the value is the stock level, and each sale decrements it"
	case Append:
		return "the value is the length of a log, and each client appends one record"
	}
	return "the value is a counter, and each client increments it"
}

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
	c.fault(began(FaultPause, "pause"), what, func(b BackendClient) (string, error) {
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
