package agent

import (
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
)

// External lock programs have no breakpoints. The harness emulates one by holding the program's
// requests or replies in the network and then suspending the client.

// stopProgram sends r and suspends the client partway through it, at the point at.
func (c *Client) stopProgram(r request, at chaos.Point) error {
	var reached func() (bool, error)
	direction := proxy.Replies
	switch at {
	case chaos.FirstAnswer:
		reached = c.IsGranted
	case chaos.BeforeExtend, chaos.BeforeDelete:
		direction = proxy.Requests
		reached = func() (bool, error) { return true, nil }
	default:
		return masters.Unsupported("the harness cannot pause a lock program at breakpoint %s", at)
	}
	links, err := c.sendWithFault(r, func(link *proxy.Proxy) { link.Hold(direction) })
	if err != nil {
		return err
	}
	if err := c.awaitHeld(links, direction, r, reached); err != nil {
		return err
	}
	c.waiting, c.held = r.Do, true
	_, err = c.Stop()
	return err
}

// awaitHeld waits until a link is holding some of the program's traffic and reached returns true.
// While reached returns false, it delivers the held traffic and holds whatever follows. It returns
// an error if r finishes first.
func (c *Client) awaitHeld(links []*proxy.Proxy, direction proxy.Direction, r request, reached func() (bool, error)) error {
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case got := <-c.process.Replies:
			deliver(links)
			if got.Err != nil {
				return fmt.Errorf("client %s: %s: %w", c.Name, r.Do, got.Err)
			}
			if r.Do == doExtend && got.Grant.Granted {
				return masters.Unsupported("%v: its extend call sends nothing to the masters", chaos.ErrNoExtend)
			}
			return fmt.Errorf("client %s finished its %s before the network could delay it", c.Name, r.Do)
		case <-c.process.Done():
			_, err := c.receive(r)
			return err
		case <-c.ctx.Done():
			return c.ctx.Err()
		case <-tick.C:
		}
		for _, link := range links {
			if s := link.Stats(); s.Of(direction).Held == 0 {
				continue
			}
			if ok, err := reached(); ok || err != nil {
				return err
			}
			link.Release(direction)
			_, err := link.Await(c.ctx, func(s proxy.Stats) bool { return s.Of(direction).Held == 0 })
			link.Hold(direction)
			if err != nil {
				return err
			}
		}
	}
}

// deliver releases any traffic that links are holding, in both directions.
func deliver(links []*proxy.Proxy) {
	for _, link := range links {
		link.Release(proxy.Requests)
		link.Release(proxy.Replies)
	}
}
