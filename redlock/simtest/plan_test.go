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

// A plan describes everything that happens in one run, after which all clients are closed. Masters
// and clients are numbered from 0. The files in testdata depend on the field names.
type plan struct {
	Seed    uint64        // seeds the packet timing and the clients' random numbers
	Length  time.Duration `yaml:",omitempty"`
	Rejoin  time.Duration `yaml:",omitempty"` // the rejoin delay of all clients
	Strict  bool          `yaml:",omitempty"`
	Masters []clockPlan   `yaml:",flow"`
	Clients []clientPlan
	Callers []callerPlan
	Faults  []fault `yaml:",omitempty"`
}

// A clockPlan describes how a clock differs from true time.
type clockPlan struct {
	Ahead time.Duration `yaml:",omitempty"`
	Drift float64       `yaml:",omitempty"` // 0.001 is fast by 0.1 %
}

// A clientPlan describes a client's options and its distance from each master.
type clientPlan struct {
	Trips          map[int]time.Duration `yaml:",flow"` // the round trip to each of its masters
	Quorum         int                   `yaml:",omitempty"`
	TTL            time.Duration
	Timeout        time.Duration `yaml:",omitempty"`
	Retry          time.Duration `yaml:",omitempty"` // the longest backoff
	Retention      time.Duration `yaml:",omitempty"`
	DriftFactor    float64       `yaml:",omitempty"`
	Shared         bool          `yaml:",omitempty"` // its writers need WithExclusive
	OtherLibraries bool          `yaml:",omitempty"`
	Deprecated     bool          `yaml:",omitempty"` // it sets the timeout with WithNodeTimeout
	Cold           bool          `yaml:",omitempty"` // it begins without connections
	Idle           int           `yaml:",omitempty"` // connections that the application has left in each pool
	Starts         bool          `yaml:",omitempty"` // it calls Start first
	NoMessages     bool          `yaml:",omitempty"` // its masters cannot wake it, so it waits without a ticket
	GoRedis        goRedisConfig `yaml:",omitempty"`
	Clock          clockPlan     `yaml:",omitempty,flow"`
}

// A callerPlan describes a goroutine that makes the same call one or more times.
type callerPlan struct {
	Client int
	Call   callKind
	Locks  []string `yaml:",flow"`
	// If Many is set, the caller uses that many locks, named after Locks[0]. Each lock has its own
	// goroutine, unless the call is AcquireAll.
	Many  int           `yaml:",omitempty"`
	Start time.Duration `yaml:",omitempty"`
	Again int           `yaml:",omitempty"` // the number of calls after the first
	Rest  time.Duration `yaml:",omitempty"` // the pause between two calls

	Deadline time.Duration `yaml:",omitempty"` // the timeout of each call's context
	Hold     time.Duration `yaml:",omitempty"` // how long it works; for revoke, the pause after Status
	Linger   time.Duration `yaml:",omitempty"` // how long it keeps working after it has lost the lock
	Extends  bool          `yaml:",omitempty"` // it calls Extend while it works
	Fails    bool          `yaml:",omitempty"` // a leader's function returns an error after losing the lock
	Reenters bool          `yaml:",omitempty"` // it acquires its lock again while it works
	End      ending        `yaml:",omitempty"`

	TTL        time.Duration `yaml:",omitempty"`
	MinHold    time.Duration `yaml:",omitempty"`
	MaxWait    time.Duration `yaml:",omitempty"` // 0 omits the option, and noWait passes 0
	AutoExtend time.Duration `yaml:",omitempty"` // a duration, or noLimit
	Slots      int           `yaml:",omitempty"`
	Shared     bool          `yaml:",omitempty"`
	OneEntry   bool          `yaml:",omitempty"` // the reader uses its client's owner, and so shares its entry
	Background bool          `yaml:",omitempty"`
	Traced     bool          `yaml:",omitempty"` // enables all trace callbacks, and varies some calls
}

// A callKind selects what a caller does. The files in testdata depend on the values.
type callKind string

const (
	callAcquire      callKind = "acquire"
	callTryAcquire   callKind = "try"
	callDo           callKind = "do"
	callLead         callKind = "lead"
	callAcquireAll   callKind = "all"
	callNamesLock    callKind = "names"
	callNestedSet    callKind = "nested"     // Do, whose job reenters its lock with AcquireAll
	callFillPools    callKind = "fill-pools" // leaves idle connections in the go-redis pools
	callRevoke       callKind = "revoke"
	callCheck        callKind = "check"
	callBadInput     callKind = "bad-input"
	callOtherLibrary callKind = "other-library" // a plain SET NX lock
)

// Special values of a callerPlan's durations.
const (
	noWait  time.Duration = -1 // for MaxWait
	noLimit time.Duration = -1 // for AutoExtend
)

// An ending is the way in which a caller gives up its lock.
type ending string

const (
	releasesNormally ending = ""
	abandons         ending = "abandons"
	cancelsHold      ending = "cancels-hold"
	releasesSoon     ending = "releases-with-deadline" // on a context that is derived from the lock's
)

// String returns the plan in the YAML format of testdata.
func (p plan) String() string {
	text, err := yaml.Marshal(p)
	if err != nil {
		panic(err)
	}
	return string(text)
}

// clone returns a deep copy.
func (p plan) clone() (clone plan) {
	if err := yaml.Unmarshal([]byte(p.String()), &clone); err != nil {
		panic(err)
	}
	return clone
}

func (c *clientPlan) quorum() int { return cmp.Or(c.Quorum, quorum.Majority(len(c.Trips))) }

func (c *clientPlan) maxBackoff() time.Duration { return cmp.Or(c.Retry, redlock.DefaultRetryMax) }

// timeout returns the master timeout of a lock, as the documentation describes it.
func (c *clientPlan) timeout(ttl time.Duration) time.Duration {
	share := ttl / 20
	needsEveryMaster := c.quorum() == len(c.Trips)
	if needsEveryMaster {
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

// longestTrip returns the longest round trip.
func (c *clientPlan) longestTrip() (longest time.Duration) {
	for _, trip := range c.Trips {
		longest = max(longest, trip)
	}
	return longest
}

// optionList collects the options whose values are not zero. Each option passes through withCoverage,
// so that the search can report the options that no plan has used.
type optionList []redlock.Option

// add appends option(value) to the list, unless value is zero.
func add[T comparable](list *optionList, option func(T) redlock.Option, value T) {
	var zero T
	if value != zero {
		*list = append(*list, withCoverage(option)(value))
	}
}

// addIf appends an option without arguments, if it is wanted.
func (list *optionList) addIf(wanted bool, option func() redlock.Option) {
	if wanted {
		*list = append(*list, withCoverage(option)())
	}
}

// options returns the options with which the client is created.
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
		list = append(list, withCoverage(redlock.WithRetry)(redlock.DefaultRetryMin, c.Retry))
	}
	return list
}

// options returns the options of each call.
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
		list = append(list, withCoverage(redlock.WithMaxWait)(max(c.MaxWait, 0)))
	}
	return list
}

// extendLimit returns how long the caller's locks are extended automatically, or 0 if they are not.
func (c *callerPlan) extendLimit() time.Duration {
	unlimitedByDefault := c.AutoExtend == 0 && c.Call == callLead
	if c.AutoExtend < 0 || unlimitedByDefault {
		return redlock.NoLimit
	}
	return c.AutoExtend
}

// names returns the caller's lock names in sorted order.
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
