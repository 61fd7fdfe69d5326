package chaos

import (
	"cmp"
	"slices"
	"time"
)

// A Scenario is a script of faults and client steps, with its source and its expected outcomes.
type Scenario struct {
	Name   string
	Source string // the text that the scenario comes from, with its section
	About  string // one line

	// TTL is the lease of all schemes.
	TTL time.Duration

	// Durable masters write every change to disk before they reply. Everysec masters write to disk once a second. Other masters
	// lose all data when they restart.
	Durable, Everysec bool

	// Sentinel makes master A a group with these settings. Only schemes that fit it can play the scenario.
	Sentinel *Sentinel

	// AnySystem scenarios are also played with locks that do not use Redis.
	AnySystem bool

	// EndsLease means that a lease ends while its holder works. Locks without a lease cannot get there.
	EndsLease bool

	// StepsMasterClock means that the script steps the clock of a master, and NeedsReplica that it
	// gives a master a replica. Real servers can do these things only on some machines.
	StepsMasterClock, NeedsReplica bool

	// MinServers is how many servers the lock must have; 0 for any number.
	MinServers int

	// Rule means that every correct lock holds in the scenario, and that its clients never work beyond their leases. Basic means that the
	// other scenarios rely on this rule. NeedsTokens means that it applies only to locks with fencing tokens.
	Rule, Basic, NeedsTokens bool

	// BeyondAlgorithm means that a lock can follow the Redis documentation and still break, even if this project's client holds.
	BeyondAlgorithm bool

	// Workload is what the clients do to the resource; "" is Counter. Items is the initial stock of the workload Stock.
	Workload Workload
	Items    int

	// Expect has the expected outcome for each scheme and each guard that the scenario is played with.
	Expect map[string]Expectation

	// Play carries out the steps. After the first step that fails, the other steps do nothing, and the run is inconclusive.
	Play func(*Script)
}

// Load returns the workload.
func (s Scenario) Load() Workload { return cmp.Or(s.Workload, Counter) }

// Guards returns the guards that the scenario is played with for a scheme.
func (s Scenario) Guards(scheme string) []Guard {
	return slices.DeleteFunc(AllGuards(), func(g Guard) bool {
		_, played := s.Expect[scheme][g]
		return !played
	})
}

// Expectation has an outcome for each guard.
type Expectation map[Guard]Outcome

// Outcome is the result of a run.
type Outcome string

const (
	// Holds means that the run found no failure.
	Holds Outcome = "holds"
	// Breaks means that the run found a failure: see check.Judge.
	Breaks Outcome = "breaks"
	// Inconclusive means that the run did not reach the state that it tests, so it shows nothing.
	Inconclusive Outcome = "inconclusive"
	// Unknown is the expected outcome where nothing is expected. Then no outcome is a surprise.
	Unknown Outcome = ""
)

// Everywhere expects one outcome under every guard.
func Everywhere(o Outcome) Expectation {
	return Expectation{NoGuard: o, GuardWrites: o, GuardReadsWrites: o, GuardCAS: o}
}

// GuardsHold expects damage without a guard, and no damage with one.
func GuardsHold() Expectation {
	return Expectation{NoGuard: Breaks, GuardWrites: Holds, GuardReadsWrites: Holds, GuardCAS: Holds}
}

// Deadlocks expects a client that never gets the lock. It is tested without a guard only, because no client reaches the resource.
func Deadlocks() Expectation { return Expectation{NoGuard: Breaks} }

// NeedsReadFencing expects damage if the resource checks the tokens of writes only.
func NeedsReadFencing() Expectation {
	return Expectation{NoGuard: Breaks, GuardWrites: Breaks, GuardReadsWrites: Holds, GuardCAS: Holds}
}

// TokensInsufficient expects damage under every guard that checks tokens, because the scheme has no token or repeats one.
func TokensInsufficient() Expectation {
	return Expectation{NoGuard: Breaks, GuardWrites: Breaks, GuardReadsWrites: Breaks, GuardCAS: Holds}
}
