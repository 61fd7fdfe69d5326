package round_test

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/quorum"
	"github.com/quorumlock/quorumlock/redlock/internal/gate"
	"github.com/quorumlock/quorumlock/redlock/internal/link"
	"github.com/quorumlock/quorumlock/redlock/internal/round"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
)

const (
	ms      = time.Millisecond
	timeout = 500 * ms
	ttl     = 10 * time.Second
	never   = clock.Forever
)

var (
	rules = round.Rules{Quorum: 3, Timeout: timeout, TTL: ttl, RejoinDelay: ttl}

	acquire = transport.Request{Op: transport.OpAcquire, Name: "lock", Value: "ours", TTL: ttl, Report: true}

	untilExplained = round.Policy{Decided: (*vote.Ballot).Explained}
	untilAllReply  = round.Policy{Decided: func(b *vote.Ballot) bool { return b.Pending() == 0 }}
)

// A cluster has five in-memory masters and one client's link to them. It must be used in a synctest bubble.
type cluster struct {
	link    *link.Link
	voters  *round.Voters
	masters [5]*fake.Master

	// delays holds each master's round trip.
	delays [5]time.Duration

	// replies holds fixed replies, which replace those of the masters.
	replies map[int]transport.Reply
}

func inCluster(t *testing.T, test func(*testing.T, *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{replies: map[int]transport.Reply{}}
		var mu sync.Mutex
		var links []transport.Master
		for i := range c.masters {
			c.masters[i] = fake.New(i, &mu, time.Now)
			links = append(links, &fake.Link{
				Master: c.masters[i],
				Clock:  clock.Runtime(),
				Route:  func(time.Duration) fake.Trip { return fake.Trip{Back: c.delays[i]} },
				Run: func(r *transport.Request) transport.Reply {
					if reply, fixed := c.replies[i]; fixed {
						return reply
					}
					mu.Lock()
					defer mu.Unlock()
					return c.masters[i].Run(r)
				},
			})
		}
		c.link = link.New(links, clock.Runtime())
		c.voters = round.NewVoters(c.link, gate.New(c.link, quorum.Majority(c.link.Masters.Len())))
		defer c.link.Close(time.Minute)
		test(t, c)
	})
}

// put gives another client the lock on the given masters.
func (c *cluster) put(holder string, masters ...int) {
	for _, i := range masters {
		c.masters[i].Store("lock").Do(time.Now(), "SET", "lock", holder)
	}
}

// restartEmpty restarts the given masters without their data.
func (c *cluster) restartEmpty(masters ...int) {
	for _, i := range masters {
		c.masters[i].RestartEmpty()
	}
}

// prepare returns a round that has not been sent.
func (c *cluster) prepare(request transport.Request) (*round.Round, *observer) {
	r, o := &round.Round{Request: request}, new(observer)
	r.Init(c.voters, rules, o)
	return r, o
}

func (c *cluster) send(request transport.Request) (*round.Round, *observer) {
	r, o := c.prepare(request)
	r.Send()
	return r, o
}

// run returns the votes of all masters on a request.
func (c *cluster) run(t *testing.T, request transport.Request) vote.Ballot {
	r, _ := c.send(request)
	r.Wait(t.Context(), untilAllReply)
	synctest.Wait()
	return r.Snapshot()
}

// An observer records the calls of [round.Observer] and [round.Tracer]. It treats the holder "misfit" as a veto.
type observer struct {
	mu    sync.Mutex
	calls []string
}

func (o *observer) Screen(_ int, reply transport.Reply) []string {
	if reply.Holder == "misfit" {
		return []string{reply.Holder}
	}
	return nil
}

func (o *observer) Refused(masters []int)    { o.record("refused by %v", masters) }
func (o *observer) Remind()                  { o.record("remind") }
func (o *observer) Overruled(b *vote.Ballot) { o.record("overruled with %d grants", b.Yes()) }
func (o *observer) Ended()                   { o.record("ended") }
func (o *observer) Answered(a round.Answer)  { o.record("master %d took %v", a.Master, a.Took) }

func (o *observer) record(format string, args ...any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.calls = append(o.calls, fmt.Sprintf(format, args...))
}

// take returns the calls since the last take.
func (o *observer) take() (calls []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	calls, o.calls = o.calls, nil
	return calls
}
