package world

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/inject"
	"github.com/quorumlock/quorumlock/internal/testing/simredis"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// This file connects clients to the masters of a world, and breaks their links.

// A Client is a redlock.Client with its own clock and network links, like a separate process.
type Client struct {
	*redlock.Client
	Number      int
	LocalClock  *clock.Skewed
	Links       map[int]*simredis.Link // by master
	Connections []redis.UniversalClient
}

// String returns the name of the client, which is also the default owner of its locks.
func (c *Client) String() string { return fmt.Sprint("client ", c.Number) }

// Connect returns a new client. trips maps the index of each of its masters to the round-trip time,
// and configure may change the go-redis options.
func (w *World) Connect(trips map[int]time.Duration, configure func(*redis.Options), opts ...redlock.Option) *Client {
	return w.ConnectWith(redlock.New, trips, configure, opts...)
}

// A Constructor is redlock.New, or NewWithoutMessages.
type Constructor func([]redis.UniversalClient, ...redlock.Option) (*redlock.Client, error)

// NewWithoutMessages returns a client that cannot subscribe to messages, because a wrapper hides the
// [transport.Subscriber] methods of its masters.
func NewWithoutMessages(connections []redis.UniversalClient, opts ...redlock.Option) (*redlock.Client, error) {
	var masters []transport.Master
	for i, connection := range connections {
		masters = append(masters, struct{ transport.Master }{transport.NewRedis(connection, i+1)})
	}
	return inject.NewOver(masters, opts...)
}

// ConnectWith is like Connect, but creates the client with newClient.
func (w *World) ConnectWith(
	newClient Constructor, trips map[int]time.Duration, configure func(*redis.Options), opts ...redlock.Option,
) *Client {
	c := &Client{Number: len(w.Clients), LocalClock: clock.NewSkewed(clock.Runtime()), Links: map[int]*simredis.Link{}}
	for i, master := range w.Masters {
		if trip, listed := trips[i]; listed {
			c.Links[i] = master.NewLink(trip)
			o := c.Links[i].Options()
			configure(o)
			c.Connections = append(c.Connections, redis.NewClient(o))
		}
	}

	defaults := []redlock.Option{
		redlock.WithClock(c.LocalClock),
		inject.WithRandom(w.Source),
		redlock.WithOwner(c.String()),
	}
	var err error
	c.Client, err = newClient(c.Connections, append(defaults, opts...)...)
	w.Must(err)

	w.Clients = append(w.Clients, c)
	return c
}

// WarmUp opens a connection to each master, and loads the script. It overrides every client option
// that could make the call fail.
func (c *Client) WarmUp(ctx context.Context) error {
	const timeout = 10 * time.Second
	return c.Do(ctx, "warm-up of "+c.String(), NoWork,
		redlock.WithExclusive(), redlock.WithTTL(2*timeout), redlock.WithAutoExtend(2*timeout), redlock.WithMinHold(0),
		redlock.WithMasterTimeout(timeout), redlock.WithRejoinDelay(0), redlock.WithFenceRetention(time.Hour))
}

// NoWork is a job that returns immediately.
func NoWork(context.Context, *redlock.Lock) error { return nil }

// The two most common link faults: packets are held up, or connections are refused.
var (
	Partition = simredis.Fault{HoldsRequests: true, HoldsReplies: true}
	Refusal   = simredis.Fault{Refuses: true}
)

// BreakLinks breaks the links to some masters, or to all if none is named.
func (c *Client) BreakLinks(f simredis.Fault, masters ...int) (heal func()) {
	var heals []func()
	for master := range len(c.Links) {
		if len(masters) == 0 || slices.Contains(masters, master) {
			heals = append(heals, c.Links[master].Break(f))
		}
	}
	return func() {
		for _, heal := range heals {
			heal()
		}
	}
}

// SetTrips changes the round trip of all the client's links.
func (c *Client) SetTrips(trip time.Duration) {
	for _, link := range c.Links {
		link.SetTrip(trip)
	}
}

// DropConnections makes the client's open connections silently lose all further packets.
func (c *Client) DropConnections() {
	for _, link := range c.Links {
		link.Drop()
	}
}
