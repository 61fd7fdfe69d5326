package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/await"
	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
)

// ErrBusy indicates that the harness was too slow to run a step.
var ErrBusy = errors.New("the machine was too busy")

// ShortTimeout returns the shortest timeout that a lock program is assumed to use, a small fraction
// of the lease ttl.
func ShortTimeout(ttl time.Duration) time.Duration { return ttl / 16 }

var actionOf = map[chaos.Call]action{
	chaos.CallAcquire: doAcquire,
	chaos.CallExtend:  doExtend,
	chaos.CallRelease: doRelease,
}

// Interrupt implements [chaos.SteppedClient]. Requests held in the network at the same time count
// as a single round trip.
func (c *Client) Interrupt(call chaos.Call, roundTrips int) (held bool, grant *chaos.Grant, err error) {
	r := request{Do: actionOf[call]}
	links, err := c.sendWithFault(r, func(link *proxy.Proxy) { link.Hold(proxy.Requests) })
	if err != nil {
		return false, nil, err
	}
	served := map[*proxy.Proxy]int{} // round trips delivered per link
	for done, parallel := 0, true; ; {
		waiting, grant, err := c.awaitRequests(links, r, parallel)
		if len(waiting) == 0 {
			deliver(links)
			return false, grant, err
		}
		parallel = len(waiting) > 1
		switch lagging := laggingLinks(waiting, served); {
		case len(lagging) > 0:
			waiting = lagging // let them catch up, without counting a new round trip
		case done == roundTrips:
			c.waiting, c.held = r.Do, true
			return true, nil, nil
		default:
			done++
		}
		for _, link := range waiting {
			served[link]++
		}
		if err := await.Each(waiting, c.deliverRoundTrip); err != nil {
			return false, nil, err
		}
	}
}

// ReleaseLate implements [chaos.SteppedClient].
func (c *Client) ReleaseLate(delay time.Duration) (delayed bool, err error) {
	r := request{Do: doRelease}
	links, err := c.sendWithFault(r, func(link *proxy.Proxy) { link.Delay(proxy.Requests, delay) })
	if err != nil {
		return false, err
	}
	waiting, _, err := c.awaitRequests(links, r, false)
	for _, link := range links {
		link.Delay(proxy.Requests, 0)
		link.Strand()
	}
	if len(waiting) > 0 {
		_, err = c.receive(r)
	}
	return len(waiting) > 0, err
}

// laggingLinks returns the waiting links that have completed fewer round trips than the others.
func laggingLinks(waiting []*proxy.Proxy, served map[*proxy.Proxy]int) []*proxy.Proxy {
	most := 0
	for _, link := range waiting {
		most = max(most, served[link])
	}
	return slices.DeleteFunc(slices.Clone(waiting), func(link *proxy.Proxy) bool { return served[link] == most })
}

// awaitRequests waits until at least one link is holding a request and returns all such links. If
// parallel is set, the client may be contacting all masters at once, so the other links get a
// moment to catch up. If the call finishes first, awaitRequests returns its result instead.
//
// It fails if a request may have been held long enough to time out. The call would then make a
// different sequence of round trips, and the scenario could miss the one at which the lock breaks.
func (c *Client) awaitRequests(links []*proxy.Proxy, r request, parallel bool) ([]*proxy.Proxy, *chaos.Grant, error) {
	idle := func(link *proxy.Proxy) bool { return link.Stats().Requests.Held == 0 }
	moment := 10 * time.Millisecond << c.Doublings
	for lastIdle := time.Now(); ; {
		select {
		case got := <-c.process.Replies:
			if got.Err != nil {
				return nil, nil, fmt.Errorf("client %s: %s: %w", c.Name, r.Do, got.Err)
			}
			return nil, got.Grant, nil
		case <-c.process.Done():
			_, err := c.receive(r)
			return nil, nil, err
		case <-c.ctx.Done():
			return nil, nil, context.Cause(c.ctx)
		case <-time.After(time.Millisecond):
		}
		waiting := slices.DeleteFunc(slices.Clone(links), idle)
		switch waited := time.Since(lastIdle); {
		case len(waiting) == 0:
			lastIdle = time.Now()
		case waited > ShortTimeout(c.TTL):
			return nil, nil, fmt.Errorf("%w: a request from client %s waited for up to %v",
				ErrBusy, c.Name, waited.Round(time.Millisecond))
		case !parallel || waited >= moment || len(waiting) == len(links):
			return waiting, nil, nil
		}
	}
}

// deliverRoundTrip delivers the requests held by link. It withholds the replies until the link is
// set to hold requests again, so that the client's next request cannot slip through.
func (c *Client) deliverRoundTrip(link *proxy.Proxy) error {
	link.Hold(proxy.Replies)
	link.Release(proxy.Requests)
	// Bound the wait: there may be no reply if the client has closed the connection.
	ctx, cancel := context.WithTimeout(c.ctx, c.TTL/4)
	defer cancel()
	link.Await(ctx, func(s proxy.Stats) bool { return s.Requests.Held == 0 && s.Replies.Held > 0 })
	link.Hold(proxy.Requests)
	link.Release(proxy.Replies)
	return context.Cause(c.ctx)
}

// Sent returns how many bytes the client has sent to each server.
func (c *Client) Sent() map[string]int64 {
	sent := map[string]int64{}
	for name, link := range c.links {
		requests := link.Stats().Requests
		sent[name] = requests.Passed + requests.Held
	}
	return sent
}

// BytesSent returns the total number of bytes the client has sent to all servers. Unlike
// [Client.Sent], it includes bytes dropped by a fault.
func (c *Client) BytesSent() (n int64) {
	for _, link := range c.links {
		n += link.Stats().Requests.Received()
	}
	return n
}
