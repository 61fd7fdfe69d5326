package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/proxy"
	"github.com/quorumlock/quorumlock/chaos/scenarios/workload"
)

func (c *Client) StartWorkload(kind chaos.Workload, times int, at chaos.Point) (proof string, err error) {
	if _, err := c.send(request{Do: doStartWorkload, Times: times, Workload: kind, At: at}); err != nil || at == "" {
		return "", err
	}
	return c.StopAt("")
}

func (c *Client) WaitWorkload() (writes int, err error) {
	const longest = 2 * time.Minute // for some dozens of iterations, of which each is bounded
	got, err := c.send(request{Do: doAwaitWorkload, Timeout: longest})
	return got.Writes, err
}

// EndWorkload ends the workload after its current iteration, and waits for that.
func (c *Client) EndWorkload() error {
	if _, err := c.send(request{Do: doEndWorkload}); err != nil {
		return err
	}
	_, err := c.send(request{Do: doAwaitWorkload, Timeout: chaos.MaxWait * c.TTL})
	return err
}

// CheckWorkload returns the error that has ended the workload. It matches workload.ErrGaveUp if the client could not get the lock.
func (c *Client) CheckWorkload() error {
	_, err := c.send(request{Do: doCheckWorkload})
	return err
}

// reachBreak returns when the workload waits at the breakpoint. If it is empty, the breakpoint is already set.
func (c *Client) reachBreak(at chaos.Point) error {
	_, err := c.send(request{Do: doAwaitBreak, At: at, Timeout: chaos.MaxWait * c.TTL})
	if errors.Is(err, workload.ErrGaveUp) {
		return masters.NoEffect("client %s has given up", c.Name)
	}
	return err
}

// StopAt stops the process when its workload reaches the breakpoint. If it is empty, the breakpoint is already set.
func (c *Client) StopAt(at chaos.Point) (proof string, err error) {
	if err := c.reachBreak(at); err != nil {
		return "", err
	}
	c.waiting = doStartWorkload
	return c.Stop()
}

// HoldWrite holds the workload's next write in the network until ReleaseWrite.
func (c *Client) HoldWrite() (proof string, err error) {
	if err := c.reachBreak(chaos.BeforeWrite); err != nil {
		return "", err
	}
	return c.holdWrite(request{Do: doContinue})
}

// ReleaseWrite delivers a write that the network holds, and returns when the resource has replied. A verdict must wait for that, even
// if the client is dead or the run was interrupted.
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
		return fmt.Errorf("a write of client %s is still in flight: %w", c.Name, err)
	}
	return nil
}

// Benchmark lets callers acquire and release locks of their own, so many times each. It returns the time of each acquire, and
// of everything.
func (c *Client) Benchmark(times, callers int, timeout time.Duration) (each []time.Duration, total time.Duration, err error) {
	got, err := c.send(request{Do: doBenchmark, Times: times, Callers: callers, Timeout: timeout})
	return got.Took, got.Elapsed, err
}

// Redirect replaces a master by another for this client.
func (c *Client) Redirect(name string, to Server) {
	if link, ok := c.links[name]; ok {
		link.Redirect(to.Addr())
	}
}
