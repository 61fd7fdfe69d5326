package agent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/await"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
)

// Stop suspends the process with SIGSTOP and waits until the kernel has stopped it.
func (c *Client) Stop() (proof string, err error) {
	if c.stopped {
		return "", masters.NoEffect("client %s is already paused", c.Name)
	}
	if err := c.process.Stop(c.ctx); err != nil {
		return "", fmt.Errorf("pause client %s: %w", c.Name, err)
	}
	c.stopped = true
	return fmt.Sprintf("process %d is stopped", c.process.PID()), nil
}

// Continue resumes a suspended process. If a step was blocked at a breakpoint, Continue waits for
// the step to finish and returns its result.
func (c *Client) Continue() (*chaos.Grant, error) {
	if err := c.process.Continue(c.ctx); err != nil {
		return nil, fmt.Errorf("resume client %s: %w", c.Name, err)
	}
	c.stopped = false
	if c.waiting == "" {
		return nil, nil
	}
	r := request{Do: c.waiting}
	c.waiting = ""
	if c.held {
		c.held = false
		deliver(slices.Collect(maps.Values(c.links)))
		got, err := c.receive(r)
		return got.Grant, err
	}
	got, err := c.send(request{Do: doContinue})
	return got.Grant, err
}

// Suspend emulates a system suspend by stopping the process for d. Only the client's wall clock
// counts that time. An external lock program is merely stopped, and all its clocks keep running.
func (c *Client) Suspend(d time.Duration) (proof string, err error) {
	if c.stopped { // it could not answer a request
		return "", masters.NoEffect("client %s is already paused", c.Name)
	}
	if c.Program != "" {
		return c.stopFor(d)
	}
	if _, err := c.changeClock(request{Do: doSuspendClock}); err != nil {
		return "", err
	}
	if _, err := c.stopFor(d); err != nil {
		return "", err
	}
	return c.changeClock(request{Do: doResumeClock})
}

func (c *Client) stopFor(d time.Duration) (proof string, err error) {
	stopwatch := StartStopwatch()
	if _, err := c.Stop(); err != nil {
		return "", err
	}
	if err := await.Sleep(c.ctx, d); err != nil {
		return "", err
	}
	if _, err := c.Continue(); err != nil {
		return "", err
	}
	elapsed := stopwatch.Elapsed().Round(time.Millisecond)
	return fmt.Sprintf("emulated by SIGSTOP; its boot-time clock advanced by %v", elapsed), nil
}

// Die kills the process with SIGKILL.
func (c *Client) Die() (proof string, err error) {
	if c.process.Ended() {
		return "", masters.NoEffect("client %s is already dead", c.Name)
	}
	if err := c.process.Kill(c.ctx); err != nil {
		return "", err
	}
	return fmt.Sprintf("process %d exited: %v", c.process.PID(), c.process.Err()), nil
}

// StepClock steps the client's wall clock by d, which may be negative. It is not supported for
// external lock programs.
func (c *Client) StepClock(d time.Duration) (proof string, err error) {
	return c.changeClock(request{Do: doStepClock, Step: d})
}

// SetClockRate makes the client's clock run at rate times the speed of the machine's. It is not
// supported for external lock programs.
func (c *Client) SetClockRate(rate float64) (proof string, err error) {
	return c.changeClock(request{Do: doSetClockRate, Rate: rate})
}

func (c *Client) changeClock(r request) (proof string, err error) {
	if c.Program != "" {
		return "", masters.Unsupported("the harness cannot change a lock program's clock")
	}
	got, err := c.send(r)
	return got.Proof, err
}

// linksTo returns the proxies between the client and the named masters.
func (c *Client) linksTo(names []string) ([]*proxy.Proxy, error) {
	var all []*proxy.Proxy
	for _, name := range names {
		link, ok := c.links[name]
		if !ok {
			return nil, fmt.Errorf("client %s has no master %s", c.Name, name)
		}
		all = append(all, link)
	}
	return all, nil
}

// onLinks calls apply concurrently on the link to each named master. It passes a Redis client that
// connects through the link, so that apply can verify the fault it injects.
func (c *Client) onLinks(names []string, apply func(link *proxy.Proxy, client *redis.Client) error) error {
	if _, err := c.linksTo(names); err != nil {
		return err
	}
	err := await.Each(names, func(name string) error {
		client, err := masters.NewClient(c.urls[name])
		if err != nil {
			return err
		}
		return errors.Join(apply(c.links[name], client), client.Close())
	})
	if err != nil {
		return fmt.Errorf("client %s's network: %w", c.Name, err)
	}
	return nil
}

// pingTimeout returns how long a PING must go unanswered to count as evidence of packet loss.
func (c *Client) pingTimeout() time.Duration { return 100 * time.Millisecond << c.Doublings }

// Partition drops all packets between the client and the named masters. It verifies the partition
// by checking that a PING goes unanswered or, with NoPing, that a new connection hangs.
func (c *Client) Partition(names ...string) (proof string, err error) {
	if c.NoPing {
		return c.partitionWithoutPing(names)
	}
	err = c.onLinks(names, func(link *proxy.Proxy, client *redis.Client) error {
		link.Cut()
		return masters.ProveSilence(c.ctx, client, c.pingTimeout())
	})
	return fmt.Sprintf("PING gets no reply within %v", c.pingTimeout()), err
}

// partitionWithoutPing implements Partition for servers that do not support PING. It checks instead
// that a new connection hangs.
func (c *Client) partitionWithoutPing(names []string) (proof string, err error) {
	links, err := c.linksTo(names)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(c.ctx, replyTimeout)
	defer cancel()
	for _, link := range links {
		link.Cut()
		before := link.Stats().Hung // includes earlier partitions
		conn, err := net.Dial("tcp", link.Addr())
		if err != nil {
			return "", err
		}
		_, err = link.Await(ctx, func(s proxy.Stats) bool { return s.Hung > before })
		conn.Close()
		if err != nil {
			return "", masters.NoEffect("a new connection did not hang: %w", err)
		}
	}
	return "new connections hang", nil
}

// Heal undoes [Client.Partition] for the named masters.
func (c *Client) Heal(names ...string) (proof string, err error) {
	links, err := c.linksTo(names)
	for _, link := range links {
		link.Heal()
	}
	return "", err
}

// Drop drops packets in one direction between the client and the named masters. It verifies that a
// PING goes unanswered and that the proxy counted the loss in that direction.
func (c *Client) Drop(dir proxy.Direction, names ...string) (proof string, err error) {
	err = c.onLinks(names, func(link *proxy.Proxy, client *redis.Client) error {
		before := link.Stats()
		link.Drop(dir)
		if err := masters.ProveSilence(c.ctx, client, c.pingTimeout()); err != nil {
			return err
		}
		after := link.Stats()
		if dir == proxy.Replies && after.Requests.Passed == before.Requests.Passed {
			return masters.NoEffect("no request reached the master")
		}
		if after.Of(dir).Swallowed == before.Of(dir).Swallowed {
			return masters.NoEffect("no %v were lost", dir)
		}
		return nil
	})
	return fmt.Sprintf("PING gets no reply within %v, because only %v are lost", c.pingTimeout(), dir), err
}

// EndDrop undoes [Client.Drop] for the named masters.
func (c *Client) EndDrop(dir proxy.Direction, names ...string) {
	links, _ := c.linksTo(names)
	for _, link := range links {
		link.Release(dir)
	}
}

// DelayAll delays every packet between the client and all servers by d in each direction. Unlike
// [Client.Delay], it does not verify the effect.
func (c *Client) DelayAll(d time.Duration) {
	for _, link := range c.links {
		link.Delay(proxy.Requests, d)
		link.Delay(proxy.Replies, d)
	}
}

// Delay delays every packet between the client and the named masters by d in each direction, and
// verifies the effect by timing a PING. A zero d removes the delay.
func (c *Client) Delay(d time.Duration, names ...string) (proof string, err error) {
	times := make(chan time.Duration, len(names))
	err = c.onLinks(names, func(link *proxy.Proxy, client *redis.Client) error {
		link.Delay(proxy.Requests, d)
		link.Delay(proxy.Replies, d)
		if d == 0 {
			return nil
		}
		ctx, cancel := context.WithTimeout(c.ctx, 10*d+time.Second<<c.Doublings)
		defer cancel()
		client.Ping(ctx) // connect first, so that the handshake is not timed
		start := time.Now()
		err := client.Ping(ctx).Err()
		took := time.Since(start)
		if err != nil || took < 2*d {
			return masters.NoEffect("PING took %v: %v", took, err)
		}
		times <- took
		return nil
	})
	close(times)
	shortest := time.Duration(0)
	for took := range times {
		if shortest == 0 || took < shortest {
			shortest = took
		}
	}
	return fmt.Sprintf("PING takes at least %v", shortest.Round(time.Millisecond)), err
}

// LoseReply arranges to drop the reply to the client's next request to master and to reset the
// connection. Errors and handshake replies are let through; see [proxy.Proxy.LoseReply]. Call
// [Client.LostReply] afterward to verify that this happened.
func (c *Client) LoseReply(master string) (proof string, err error) {
	links, err := c.linksTo([]string{master})
	for _, link := range links {
		link.LoseReply()
	}
	return "", err
}

// LostReply verifies that [Client.LoseReply] dropped a reply from master.
func (c *Client) LostReply(master string) (proof string, err error) {
	links, err := c.linksTo([]string{master})
	if err != nil {
		return "", err
	}
	s := links[0].Stats()
	if s.Broken == 0 {
		return "", masters.NoEffect("no reply from master %s to client %s was lost: %+v", master, c.Name, s)
	}
	return fmt.Sprintf("connections reset before the reply: %d", s.Broken), nil
}

// LoseNextReply is like [Client.LoseReply] but waits until the reply has been dropped.
func (c *Client) LoseNextReply(master string) (proof string, err error) {
	links, err := c.linksTo([]string{master})
	if err != nil {
		return "", err
	}
	before := links[0].Stats().Broken
	links[0].LoseReply()
	ctx, cancel := context.WithTimeout(c.ctx, replyTimeout)
	defer cancel()
	if _, err := links[0].Await(ctx, func(s proxy.Stats) bool { return s.Broken > before }); err != nil {
		return "", masters.NoEffect("master %s did not reply: %w", master, err)
	}
	return "its connection was reset before the reply", nil
}
