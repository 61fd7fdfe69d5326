package verify

import (
	"maps"
	"reflect"
	"runtime"
	"strings"
	"sync"

	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
)

// This file counts what a plan exercises, so that the search can name the checkers, steps and parts
// of the API that none of its plans has reached.

// Coverage describes what one or more plans have exercised. The zero value is ready for use.
type Coverage struct {
	Checks map[*Checker]int  // how often each guarantee was checked
	Steps  map[plan.Step]int // how many aimed faults each step has triggered
	API    map[string]int    // the uses of package redlock's functions, such as "WithTTL" or "Client.Do"

	// Batches counts the observed script calls that had requests for several locks.
	Batches int

	// Relayed counts the grants that a relay has passed on, and RelayedInFault those during a fault.
	Relayed, RelayedInFault int
}

// Add adds the counts of other to c.
func (c *Coverage) Add(other Coverage) {
	c.Checks = addCounts(c.Checks, other.Checks)
	c.Steps = addCounts(c.Steps, other.Steps)
	c.API = addCounts(c.API, other.API)
	c.Batches += other.Batches
	c.Relayed += other.Relayed
	c.RelayedInFault += other.RelayedInFault
}

// addCounts adds counts to sums, which may be nil, and returns the result.
func addCounts[K comparable](sums, counts map[K]int) map[K]int {
	if sums == nil {
		sums = map[K]int{}
	}
	for key, n := range counts {
		sums[key] += n
	}
	return sums
}

// A coverageCounter collects the coverage of one run. It is safe for concurrent use.
type coverageCounter struct {
	mu        sync.Mutex
	checks    map[*Checker]int
	steps     map[plan.Step]int
	functions map[uintptr]int // by address, because looking up a name at each use would be slow
	batches   int

	relayed, relayedInFault int
}

func newCoverageCounter() *coverageCounter {
	return &coverageCounter{checks: map[*Checker]int{}, steps: map[plan.Step]int{}, functions: map[uintptr]int{}}
}

// countCheck notes that a guarantee has been checked.
func (c *coverageCounter) countCheck(guarantee *Checker) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.checks[guarantee]++
}

// countStep notes that a step has triggered an aimed fault.
func (c *coverageCounter) countStep(s plan.Step) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.steps[s]++
}

// countBatch notes that a script call had requests for several locks.
func (c *coverageCounter) countBatch() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.batches++
}

// countRelayed notes that a relay has passed a lock on.
func (c *coverageCounter) countRelayed(inFault bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.relayed++
	if inFault {
		c.relayedInFault++
	}
}

// countUse notes that the plan uses these functions or methods of package redlock.
func (c *coverageCounter) countUse(functions ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, f := range functions {
		c.functions[reflect.ValueOf(f).Pointer()]++
	}
}

// use counts a use of f and returns f, so use(r, p.Do)(...) is a call of p.Do that counts toward
// the coverage.
func use[F any](r *run, f F) F {
	r.coverage.countUse(f)
	return f
}

// total returns a copy of the counts so far.
func (c *coverageCounter) total() Coverage {
	c.mu.Lock()
	defer c.mu.Unlock()

	api := map[string]int{}
	for address, n := range c.functions {
		api[functionName(address)] += n
	}
	return Coverage{
		Checks: maps.Clone(c.checks), Steps: maps.Clone(c.steps), API: api,
		Batches: c.batches, Relayed: c.relayed, RelayedInFault: c.relayedInFault,
	}
}

// functionName returns the name of a function in package redlock. For example, it returns
// "Client.Do" for the method value that the runtime calls ".../redlock.(*Client).Do-fm".
func functionName(address uintptr) string {
	_, name, _ := strings.Cut(runtime.FuncForPC(address).Name(), "/redlock.")
	return strings.NewReplacer("(*", "", ")", "", "-fm", "").Replace(name)
}
