package chaos

import (
	"cmp"
	"slices"
	"time"
)

// A Scenario is a script of faults and client steps, along with its source and expected outcomes.
type Scenario struct {
	Name   string
	Source string // document and section that the scenario is based on
	About  string // one-line description

	// TTL is the lease duration for all schemes.
	TTL time.Duration

	// Durable makes the masters write every change to disk before replying, and Everysec makes them
	// write once a second. If neither is set, a master loses all its data when it restarts.
	//
	// A script that steps a master's clock or promotes a replica sets Durable. Otherwise, servers that
	// are only seconds old would look as if some had restarted empty; see [Scheme.DelaysVotes].
	Durable, Everysec bool

	// OldMasters indicates that a new client must be able to recognize a restarted master by the
	// greater uptime of the others.
	OldMasters bool

	// Sentinel, if non-nil, turns master A into a Sentinel group with these settings. Only
	// compatible schemes can run the scenario; see [Sentinel.Fits].
	Sentinel *Sentinel

	// AnySystem indicates that the scenario also applies to locks that do not use Redis.
	AnySystem bool

	// EndsLease indicates that a lease expires while its holder is working, which cannot happen
	// with a lock that has no lease.
	EndsLease bool

	// StepsMasterClock indicates that the script steps a master's clock, and NeedsReplica that it
	// gives a master a replica. With real servers, not every machine supports these.
	StepsMasterClock, NeedsReplica bool

	// RepeatsToken indicates that the script combines a wrong clock with data loss, so that two
	// grants get the same token; see [Scheme.MayRepeatTokens].
	RepeatsToken bool

	// BareTokens makes the clients send their tokens without a holder; see [HolderOf].
	BareTokens bool

	// MinServers is the minimum number of servers that the lock must use. Zero means any number.
	MinServers int

	// Rule marks a scenario that every correct lock passes, and whose clients never work past their
	// leases. Basic marks a rule that the other scenarios depend on. NeedsTokens marks one that
	// applies only to locks with fencing tokens.
	Rule, Basic, NeedsTokens bool

	// BeyondAlgorithm indicates that a lock can follow the Redis documentation and still fail the
	// scenario, even if this project's client passes it.
	BeyondAlgorithm bool

	// Workload is what the clients do to the resource. The default is [Counter]. Items is the
	// initial stock for the [Stock] workload.
	Workload Workload
	Items    int

	// Expect lists the schemes and guards to run the scenario with, and the outcome expected of
	// each combination.
	Expect map[string]Expectation

	// Play executes the steps. Once a step fails, the rest are skipped and the run is inconclusive.
	Play func(*Script)
}

// Load returns the scenario's workload, or [Counter] if none is set.
func (s Scenario) Load() Workload { return cmp.Or(s.Workload, Counter) }

// MinUptime returns the uptime that the masters must report before a run with scheme begins.
func (s Scenario) MinUptime(scheme Scheme) time.Duration {
	needed := scheme.RequiredUptime(s.TTL)
	if s.OldMasters && scheme.DelaysVotes && scheme.Masters > 1 {
		// A master has restarted if it started a TTL, and at least 5 s, after another. Each of the
		// two uptimes may be off by a second.
		needed = max(needed, max(s.TTL, 5*time.Second)+2*time.Second)
	}
	return needed
}

// MayRepeatTokens reports whether a run with scheme and guard can hold although a token repeats.
func (s Scenario) MayRepeatTokens(scheme Scheme, guard Guard) bool {
	return s.RepeatsToken && !s.BareTokens && scheme.MayRepeatTokens(guard)
}

// Guards returns the guards to run the scenario with for the given scheme.
func (s Scenario) Guards(scheme string) []Guard {
	return slices.DeleteFunc(AllGuards(), func(g Guard) bool {
		_, played := s.Expect[scheme][g]
		return !played
	})
}

// An Expectation maps each guard to its expected outcome.
type Expectation map[Guard]Outcome

// An Outcome is the result of a run.
type Outcome string

const (
	// Holds means that the run found no failure.
	Holds Outcome = "holds"
	// Breaks means that the run found a failure: see check.Judge.
	Breaks Outcome = "breaks"
	// Inconclusive means that the run never reached the state under test, so it shows nothing.
	Inconclusive Outcome = "inconclusive"
	// Unknown means that there is no expectation, so any outcome is acceptable.
	Unknown Outcome = ""
)

// Everywhere expects the same outcome under every guard in [Guards].
func Everywhere(o Outcome) Expectation {
	return Expectation{NoGuard: o, GuardWrites: o, GuardReadsWrites: o, GuardCAS: o}
}

// GuardsHold expects corruption without a guard, and none with one.
func GuardsHold() Expectation {
	return Expectation{NoGuard: Breaks, GuardWrites: Holds, GuardReadsWrites: Holds, GuardCAS: Holds}
}

// Deadlocks expects that a client never gets the lock. Only the unguarded case is tested, because
// no client reaches the resource.
func Deadlocks() Expectation { return Expectation{NoGuard: Breaks} }

// NeedsReadFencing expects corruption if the resource checks tokens only on writes, or has no
// guard.
func NeedsReadFencing() Expectation {
	return Expectation{NoGuard: Breaks, GuardWrites: Breaks, GuardReadsWrites: Holds, GuardCAS: Holds}
}

// TokensInsufficient expects corruption even under the guards that check tokens, because the scheme
// has no tokens or repeats one.
func TokensInsufficient() Expectation {
	return Expectation{NoGuard: Breaks, GuardWrites: Breaks, GuardReadsWrites: Breaks, GuardCAS: Holds}
}
