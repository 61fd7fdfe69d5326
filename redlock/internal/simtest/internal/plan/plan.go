// Package plan describes a run of the search as plain data: its masters, clients, callers and faults.
// [Generate] turns a seed into a plan, and the same seed always gives the same plan.
//
//	plan, fault, aim, kind, goredis   the data, which is stored as YAML
//	recovery                          how long a fault affects the clients
//	generate*                         random masters, clients, callers and faults
//	shapes*                           the families of plans that are built from them
package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/quorumlock/quorumlock/internal/change"
	"github.com/quorumlock/quorumlock/quorum"
	"github.com/quorumlock/quorumlock/redlock"
)

// A Plan describes everything that happens in one run, after which all clients are closed. Masters
// and clients are numbered from 0. The files in testdata depend on the field names.
type Plan struct {
	Seed    uint64        // seeds the packet timing and the clients' random numbers
	Length  time.Duration `yaml:",omitempty"`
	Rejoin  time.Duration `yaml:",omitempty"` // the rejoin delay of all clients
	Masters []ClockSpec   `yaml:",flow"`
	Clients []ClientSpec
	Callers []CallerSpec
	Faults  []Fault `yaml:",omitempty"`
}

// A ClockSpec describes how a clock differs from true time.
type ClockSpec struct {
	Ahead time.Duration `yaml:",omitempty"`
	Drift float64       `yaml:",omitempty"` // 0.001 is fast by 0.1 %
}

// A ClientSpec describes a client's options and its distance from each master.
type ClientSpec struct {
	Trips          map[int]time.Duration `yaml:",flow"` // the round trip to each of its masters
	Quorum         int                   `yaml:",omitempty"`
	TTL            time.Duration
	Timeout        time.Duration `yaml:",omitempty"`
	Retry          time.Duration `yaml:",omitempty"` // the longest backoff
	Retention      time.Duration `yaml:",omitempty"`
	DriftFactor    float64       `yaml:",omitempty"`
	Shared         bool          `yaml:",omitempty"` // its writers need WithExclusive
	OtherLibraries bool          `yaml:",omitempty"`
	Cold           bool          `yaml:",omitempty"` // it begins without connections
	Idle           int           `yaml:",omitempty"` // connections that the application has left in each pool
	Starts         bool          `yaml:",omitempty"` // it calls Start first
	NoMessages     bool          `yaml:",omitempty"` // its masters cannot wake it, so it waits without a ticket
	Limit          int           `yaml:",omitempty"` // the rounds that its gate admits; 0 leaves that to the client
	GoRedis        GoRedisConfig `yaml:",omitempty"`
	Clock          ClockSpec     `yaml:",omitempty,flow"`
}

// A CallerSpec describes a goroutine that makes the same call one or more times.
type CallerSpec struct {
	Client int
	Call   CallKind
	Locks  []string `yaml:",flow"`
	// If Many is set, the caller uses that many locks, named after Locks[0]. Each lock has its own
	// goroutine, unless the call is AcquireAll.
	Many  int           `yaml:",omitempty"`
	Start time.Duration `yaml:",omitempty"`
	Again int           `yaml:",omitempty"` // the number of calls after the first
	Rest  time.Duration `yaml:",omitempty"` // the pause between two calls
	Crowd Crowd         `yaml:",omitempty,flow"`

	Deadline time.Duration `yaml:",omitempty"` // the timeout of each call's context
	Hold     time.Duration `yaml:",omitempty"` // how long it works; for revoke, the pause after Status
	Linger   time.Duration `yaml:",omitempty"` // how long it keeps working after it has lost the lock
	Extends  bool          `yaml:",omitempty"` // it calls Extend while it works
	Fails    bool          `yaml:",omitempty"` // after a loss, the function of Do or Lead returns its context's error
	Reenters bool          `yaml:",omitempty"` // it acquires its lock again while it works
	End      Ending        `yaml:",omitempty"`

	TTL        time.Duration `yaml:",omitempty"`
	MinHold    time.Duration `yaml:",omitempty"`
	MaxWait    time.Duration `yaml:",omitempty"` // 0 means no limit, and noWait passes 0
	AutoExtend time.Duration `yaml:",omitempty"` // a duration, or noLimit
	Slots      int           `yaml:",omitempty"`
	Shared     bool          `yaml:",omitempty"`
	OneEntry   bool          `yaml:",omitempty"` // the reader uses its client's owner, and so shares its entry
	Background bool          `yaml:",omitempty"`
	Traced     bool          `yaml:",omitempty"` // enables all trace callbacks, and varies some calls
}

// A Crowd is a group of further callers that start with a caller, and work only briefly. All of them have
// the caller's options, owner and trace, so that they can form relays.
type Crowd struct {
	Ahead  int           `yaml:",omitempty"` // how many start just before the caller
	Behind int           `yaml:",omitempty"` // how many start just after it
	Hold   time.Duration `yaml:",omitempty"` // how long each of them works
}

// Members returns the caller and its crowd, in the order in which they start.
func (c *CallerSpec) Members() (all []*CallerSpec) {
	for i := range c.Crowd.Ahead + 1 + c.Crowd.Behind {
		member := *c
		member.Start += time.Duration(i) * time.Microsecond
		if i != c.Crowd.Ahead {
			member.Hold, member.Rest, member.Linger = c.Crowd.Hold, c.Rest+c.Hold, 0
			if c.End == Abandons {
				member.End = ReleasesNormally
			}
		}
		all = append(all, &member)
	}
	return all
}

// A CallKind selects what a caller does. The files in testdata depend on the values.
type CallKind string

const (
	CallAcquire      CallKind = "acquire"
	CallTryAcquire   CallKind = "try"
	CallDo           CallKind = "do"
	CallLead         CallKind = "lead"
	CallAcquireAll   CallKind = "all"
	CallNamesLock    CallKind = "names"
	CallNestedSet    CallKind = "nested"     // Do, whose job reenters its lock with AcquireAll
	CallFillPools    CallKind = "fill-pools" // leaves idle connections in the go-redis pools
	CallRevoke       CallKind = "revoke"
	CallCheck        CallKind = "check"
	CallBadInput     CallKind = "bad-input"
	CallOtherLibrary CallKind = "other-library" // a plain SET NX lock
)

// Special values of a CallerSpec's durations.
const (
	noWait  time.Duration = -1 // for MaxWait
	noLimit time.Duration = -1 // for AutoExtend
)

// An Ending is the way in which a caller gives up its lock.
type Ending string

const (
	ReleasesNormally Ending = ""
	Abandons         Ending = "abandons"
	CancelsHold      Ending = "cancels-hold"
	ReleasesSoon     Ending = "releases-with-deadline" // on a context that is derived from the lock's
)

// String returns the plan in the YAML format of testdata.
func (p Plan) String() string {
	text, err := yaml.Marshal(p)
	if err != nil {
		panic(err)
	}
	return string(text)
}

// Clone returns a deep copy.
func (p Plan) Clone() (clone Plan) {
	if err := yaml.Unmarshal([]byte(p.String()), &clone); err != nil {
		panic(err)
	}
	return clone
}

// QuorumSize returns the number of masters that the client needs.
func (c *ClientSpec) QuorumSize() int { return cmp.Or(c.Quorum, quorum.Majority(len(c.Trips))) }

// MaxBackoff returns the longest pause between two attempts.
func (c *ClientSpec) MaxBackoff() time.Duration { return cmp.Or(c.Retry, redlock.DefaultRetryMax) }

// TimeoutFor returns the master timeout of a lock, as the documentation describes it.
func (c *ClientSpec) TimeoutFor(ttl time.Duration) time.Duration {
	share := ttl / 20
	needsEveryMaster := c.QuorumSize() == len(c.Trips)
	if needsEveryMaster {
		share = ttl / 2
	}
	return cmp.Or(c.Timeout, min(max(share, 5*time.Millisecond), 500*time.Millisecond))
}

// TimeoutOf returns the master timeout of a caller's locks.
func (c *ClientSpec) TimeoutOf(caller *CallerSpec) time.Duration {
	ttl := cmp.Or(caller.TTL, c.TTL)
	if caller.ExtendLimit() == 0 {
		ttl = max(ttl, caller.MinHold) // a minimum hold can lengthen the TTL
	}
	return c.TimeoutFor(ttl)
}

// LongestTrip returns the longest round trip.
func (c *ClientSpec) LongestTrip() (longest time.Duration) {
	for _, trip := range c.Trips {
		longest = max(longest, trip)
	}
	return longest
}

// ExtendLimit returns how long the caller's locks are extended automatically, or 0 if they are not.
func (c *CallerSpec) ExtendLimit() time.Duration {
	unlimitedByDefault := c.AutoExtend == 0 && c.Call == CallLead
	if c.AutoExtend < 0 || unlimitedByDefault {
		return redlock.NoLimit
	}
	return c.AutoExtend
}

// Names returns the caller's lock names in sorted order.
func (c *CallerSpec) Names() (names []string) {
	for i := range c.Many {
		names = append(names, fmt.Sprintf("%s:%04d", c.Locks[0], i))
	}
	if names == nil {
		return slices.Sorted(slices.Values(c.Locks))
	}
	return names
}

// SlotCount returns the number of slots of the caller's locks.
func (c *CallerSpec) SlotCount() int { return max(c.Slots, 1) }

// HandshakeTrips is the number of round trips for a dial, two setup steps of go-redis, and a request.
const HandshakeTrips = 4

// Setup returns the client's masters and quorum.
func (c *ClientSpec) Setup() change.Setup {
	s := change.Setup{Quorum: c.QuorumSize()}
	for master := range c.Trips {
		s.Masters = append(s.Masters, fmt.Sprint(master))
	}
	slices.Sort(s.Masters)
	return s
}

// RemoveIdleClient removes a client that has no caller, and renumbers the others.
func (p *Plan) RemoveIdleClient(client int) {
	hasCaller := slices.ContainsFunc(p.Callers, func(c CallerSpec) bool { return c.Client == client })
	if hasCaller || len(p.Clients) == 1 {
		return
	}

	renumber := func(number *int) {
		if *number > client {
			*number--
		}
	}

	p.Clients = slices.Delete(p.Clients, client, client+1)
	for i := range p.Callers {
		renumber(&p.Callers[i].Client)
	}

	p.Faults = slices.DeleteFunc(p.Faults, func(f Fault) bool { return f.Aim != nil && f.Aim.Client == client })
	for i := range p.Faults {
		f := &p.Faults[i]
		if f.Aim != nil {
			renumber(&f.Aim.Client)
		}
		f.Clients = slices.DeleteFunc(f.Clients, func(other int) bool { return other == client })
		for k := range f.Clients {
			renumber(&f.Clients[k])
		}
	}
}
