package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/workload"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
)

// StartWorkload starts a workload that runs in the background for the given number of iterations.
// If at is not empty, StartWorkload waits for that breakpoint and suspends the process there.
func (c *Client) StartWorkload(kind chaos.Workload, times int, at chaos.Point) (proof string, err error) {
	if _, err := c.send(request{Do: doStartWorkload, Times: times, Workload: kind, At: at}); err != nil || at == "" {
		return "", err
	}
	return c.StopAt("")
}

// WaitWorkload waits for the workload to finish and returns the number of acknowledged writes.
func (c *Client) WaitWorkload() (writes int, err error) {
	const longest = 2 * time.Minute // enough for a few dozen iterations, each of which is bounded
	got, err := c.send(request{Do: doAwaitWorkload, Timeout: longest})
	return got.Writes, err
}

// EndWorkload tells the workload to stop after its current iteration and waits until it does.
func (c *Client) EndWorkload() error {
	if _, err := c.send(request{Do: doEndWorkload}); err != nil {
		return err
	}
	_, err := c.send(request{Do: doAwaitWorkload, Timeout: chaos.MaxWait * c.TTL})
	return err
}

// CheckWorkload returns the error that terminated the workload, if any. The error matches
// [workload.ErrGaveUp] if the client could not acquire the lock.
func (c *Client) CheckWorkload() error {
	_, err := c.send(request{Do: doCheckWorkload})
	return err
}

// awaitBreakpoint waits until the workload blocks at the breakpoint at. If at is empty, it uses the
// breakpoint that is already set.
func (c *Client) awaitBreakpoint(at chaos.Point) error {
	_, err := c.send(request{Do: doAwaitBreakpoint, At: at, Timeout: chaos.MaxWait * c.TTL})
	if errors.Is(err, workload.ErrGaveUp) {
		return masters.NoEffect("client %s gave up", c.Name)
	}
	return err
}

// StopAt suspends the process when its workload reaches the breakpoint at. If at is empty, it uses
// the breakpoint that is already set.
func (c *Client) StopAt(at chaos.Point) (proof string, err error) {
	if err := c.awaitBreakpoint(at); err != nil {
		return "", err
	}
	c.waiting = doStartWorkload
	return c.Stop()
}

// HoldWrite holds the workload's next write in the network until [Client.ReleaseWrite] is called.
func (c *Client) HoldWrite() (proof string, err error) {
	if err := c.awaitBreakpoint(chaos.BeforeWrite); err != nil {
		return "", err
	}
	return c.holdWrite(request{Do: doContinue})
}

// ReleaseWrite delivers the held write, if any, and waits for the resource to reply. It waits even
// if the client is dead or the run was interrupted, because the verdict depends on that write.
func (c *Client) ReleaseWrite() error {
	before := c.resource.Stats()
	c.resource.Release(proxy.Requests)
	if !c.writeHeld {
		return nil
	}
	c.writeHeld = false
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), replyTimeout)
	defer cancel()
	replied := func(s proxy.Stats) bool { return s.Replies.Received() > before.Replies.Received() }
	if _, err := c.resource.Await(ctx, replied); err != nil {
		return fmt.Errorf("a write from client %s is still in flight: %w", c.Name, err)
	}
	return nil
}

// Benchmark runs concurrent callers that each acquire and release a separate lock the given number
// of times. It returns the latency of each acquisition and the total elapsed time.
func (c *Client) Benchmark(times, callers int, timeout time.Duration) (each []time.Duration, total time.Duration, err error) {
	got, err := c.send(request{Do: doBenchmark, Times: times, Callers: callers, Timeout: timeout})
	return got.Took, got.Elapsed, err
}

// Redirect routes this client's traffic for the named master to another server.
func (c *Client) Redirect(name string, to Server) {
	if link, ok := c.links[name]; ok {
		link.Redirect(to.Addr())
	}
}
