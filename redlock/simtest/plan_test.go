package simtest

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/quorumlock/quorumlock/quorum"
	"github.com/quorumlock/quorumlock/redlock"
)

// A plan is all that happens in one run. Masters and clients are numbered from 0. At its end, all clients are closed.
type plan struct {
	Seed    uint64        // of the packets' times and the clients' random numbers
	Length  time.Duration `yaml:",omitempty"`
	Rejoin  time.Duration `yaml:",omitempty"` // the delay of all clients
	Strict  bool          `yaml:",omitempty"`
	Masters []clockPlan   `yaml:",flow"`
	Clients []clientPlan
	Callers []callerPlan
	Faults  []fault `yaml:",omitempty"`
}

type clockPlan struct {
	Ahead time.Duration `yaml:",omitempty"`
	Drift float64       `yaml:",omitempty"` // 0.001 is fast by 0.1 %
}

type clientPlan struct {
	Trips          map[int]time.Duration `yaml:",flow"` // by master; these are its masters
	Quorum         int                   `yaml:",omitempty"`
	TTL            time.Duration
	Timeout        time.Duration `yaml:",omitempty"`
	Retry          time.Duration `yaml:",omitempty"` // the longest backoff
	Retention      time.Duration `yaml:",omitempty"`
	DriftFactor    float64       `yaml:",omitempty"`
	Shared         bool          `yaml:",omitempty"` // its writers need WithExclusive
	OtherLibraries bool          `yaml:",omitempty"`
	Deprecated     bool          `yaml:",omitempty"` // it sets the timeout with the former name
	Cold           bool          `yaml:",omitempty"` // it begins without connections
	Idle           int           `yaml:",omitempty"` // connections that the application has left in each pool
	Starts         bool          `yaml:",omitempty"` // it calls Start first
	NoMessages     bool          `yaml:",omitempty"` // its masters cannot wake it, so it waits without a ticket
	GoRedis        string        `yaml:",omitempty"` // a key of goRedisOptions
	Clock          clockPlan     `yaml:",omitempty,flow"`
}

// A callerPlan is a goroutine that makes the same call again and again.
type callerPlan struct {
	Client int
	Call   string        // a key of calls
	Locks  []string      `yaml:",flow"`
	Many   int           `yaml:",omitempty"` // so many locks are named after the first; without AcquireAll, each has its own goroutine
	Start  time.Duration `yaml:",omitempty"`
	Again  int           `yaml:",omitempty"`
	Rest   time.Duration `yaml:",omitempty"` // between two calls

	Deadline time.Duration `yaml:",omitempty"` // of each call's context
	Hold     time.Duration `yaml:",omitempty"` // how long it works, unless it loses the lock; for revoke, the time after Status
	Linger   time.Duration `yaml:",omitempty"` // how long it works on after a loss
	Extends  bool          `yaml:",omitempty"` // it calls Extend while it works
	Fails    bool          `yaml:",omitempty"` // the function of a leader returns an error after a loss
	Reenters bool          `yaml:",omitempty"`
	End      string        `yaml:",omitempty"` // one of the ends below; the default is a plain release

	TTL        time.Duration `yaml:",omitempty"`
	MinHold    time.Duration `yaml:",omitempty"`
	MaxWait    time.Duration `yaml:",omitempty"` // negative for 0
	AutoExtend time.Duration `yaml:",omitempty"` // negative for no limit
	Slots      int           `yaml:",omitempty"`
	Shared     bool          `yaml:",omitempty"`
	OneEntry   bool          `yaml:",omitempty"` // the reader has the owner of its client
	Background bool          `yaml:",omitempty"`
	Traced     bool          `yaml:",omitempty"` // with all callbacks
}

const (
	abandons     = "abandons"
	cancelsHold  = "cancels-hold"
	releasesSoon = "releases-with-deadline" // on a context that is derived from the lock's
)

func (p plan) String() string {
	text, err := yaml.Marshal(p)
	if err != nil {
		panic(err)
	}
	return string(text)
}

func (p plan) clone() (clone plan) {
	if err := yaml.Unmarshal([]byte(p.String()), &clone); err != nil {
		panic(err)
	}
	return clone
}

func (c *clientPlan) quorum() int { return cmp.Or(c.Quorum, quorum.Majority(len(c.Trips))) }

func (c *clientPlan) retry() time.Duration { return cmp.Or(c.Retry, redlock.DefaultRetryMax) }

// timeout returns the master timeout of a lock, as the documentation describes it.
func (c *clientPlan) timeout(ttl time.Duration) time.Duration {
	share := ttl / 20
	if c.quorum() == len(c.Trips) {
		share = ttl / 2
	}
	return cmp.Or(c.Timeout, min(max(share, 5*time.Millisecond), 500*time.Millisecond))
}

// timeoutOf returns the master timeout of a caller's locks.
func (c *clientPlan) timeoutOf(caller *callerPlan) time.Duration {
	ttl := cmp.Or(caller.TTL, c.TTL)
	if caller.extendLimit() == 0 {
		ttl = max(ttl, caller.MinHold) // a minimum hold can lengthen the TTL
	}
	return c.timeout(ttl)
}

// trip returns the longest round trip.
func (c *clientPlan) trip() (longest time.Duration) {
	for _, trip := range c.Trips {
		longest = max(longest, trip)
	}
	return longest
}

// optionList collects the options whose values are not zero.
type optionList []redlock.Option

func add[T comparable](list *optionList, option func(T) redlock.Option, value T) {
	if value != *new(T) {
		*list = append(*list, use(option)(value))
	}
}

func (list *optionList) addIf(wanted bool, option func() redlock.Option) {
	if wanted {
		*list = append(*list, use(option)())
	}
}

func (c *clientPlan) options(p *plan) (list optionList) {
	add(&list, redlock.WithTTL, c.TTL)
	add(&list, redlock.WithQuorum, c.Quorum)
	add(&list, redlock.WithFenceRetention, c.Retention)
	add(&list, redlock.WithDriftFactor, c.DriftFactor)
	add(&list, redlock.WithRejoinDelay, p.Rejoin)
	list.addIf(c.Shared, redlock.WithShared)
	list.addIf(c.OtherLibraries, redlock.WithOtherLibraries)
	//lint:ignore SA1019 it must keep working
	list.addIf(p.Strict, redlock.WithStrict)
	if c.Deprecated {
		//lint:ignore SA1019 it must keep working
		add(&list, redlock.WithNodeTimeout, c.Timeout)
	} else {
		add(&list, redlock.WithMasterTimeout, c.Timeout)
	}
	if c.Retry > 0 {
		list = append(list, use(redlock.WithRetry)(redlock.DefaultRetryMin, c.Retry))
	}
	return list
}

func (c *callerPlan) options(client *clientPlan) (list optionList) {
	list.addIf(client.Shared, redlock.WithExclusive)
	list.addIf(c.Shared, redlock.WithShared)
	list.addIf(c.Background, redlock.WithBackgroundRelease)
	list.addIf(c.Reenters, redlock.WithReentrant)
	add(&list, redlock.WithSlots, c.Slots)
	add(&list, redlock.WithTTL, c.TTL)
	add(&list, redlock.WithMinHold, c.MinHold)
	add(&list, redlock.WithAutoExtend, c.extendLimit())
	if c.MaxWait != 0 {
		list = append(list, use(redlock.WithMaxWait)(max(c.MaxWait, 0)))
	}
	return list
}

func (c *callerPlan) extendLimit() time.Duration {
	if c.AutoExtend < 0 || c.AutoExtend == 0 && c.Call == "lead" {
		return redlock.NoLimit
	}
	return c.AutoExtend
}

func (c *callerPlan) names() (names []string) {
	for i := range c.Many {
		names = append(names, fmt.Sprintf("%s:%04d", c.Locks[0], i))
	}
	if names == nil {
		return slices.Sorted(slices.Values(c.Locks))
	}
	return names
}

func (c *callerPlan) slots() int { return max(c.Slots, 1) }
