// Package odds recommends a lock setup for a workload: a single Redis, Sentinel, or Redlock. The
// advice is based on the answers to two questions (see [Data] and [GoOn]), on the guarantees of
// package redlock, and on formulas where no guarantee applies. [Simulate] validates the formulas by
// running the real client in package sim. The package performs no I/O, so it also runs in a
// browser.
//
// The model assumes that a holder extends its lease automatically and stops working when the lock's
// context is done. A "double run" is a job during which another client acquires the lock. See
// docs/guide/odds.md for the faults and docs/design/measuring.md for the formulas.
package odds

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/quorum"
)

// A Table holds the machine-readable results for a set of [Numbers]. Its text and advice are
// derived from Numbers alone, so they are also available for a stored table whose figures were
// obtained by counting runs.
type Table struct {
	Numbers Numbers  `json:"numbers"`
	Rows    []Row    `json:"rows"`             // sorted by increasing server count
	Series  []Series `json:"series,omitempty"` // set only if fault frequencies were given
}

// A Row describes one way to deploy the lock. All rows use the same client.
type Row struct {
	Name       string  `json:"name"`
	Masters    int     `json:"masters"`
	Sentinel   bool    `json:"sentinel,omitempty"`
	Servers    int     `json:"servers"`
	RoundTrips float64 `json:"round_trips"` // needed to acquire a free lock
	Cells      []Cell  `json:"cells"`

	MasterDies Wait       `json:"master_dies"` // wait for a free lock after a master dies
	HolderDies Wait       `json:"holder_dies"`
	PerYear    *Incidents `json:"per_year,omitempty"`

	maxLag time.Duration // min-replicas-max-lag, for Sentinel with min-replicas-to-write 1
	rejoin bool          // whether clients pass the lease to redlock.WithRejoinDelay
}

// A Cell describes the effects of a single fault that occurs at a random time.
type Cell struct {
	Fault      string  `json:"fault"`
	TwoHolders Chance  `json:"two_holders"` // per lock name; High is the formula's result times Tolerance
	Damage     Chance  `json:"damage"`      // lost update despite fencing; 0, except in a stored table for bare tokens
	DoubleRuns float64 `json:"double_runs"` // expected total across all lock names
}

// An Estimate is an estimated value with bounds on the true value. For a value obtained by
// counting, the bounds are the 95% confidence interval. If Value is 0, only High is meaningful.
type Estimate struct {
	Value float64 `json:"value"`
	Low   float64 `json:"low"`
	High  float64 `json:"high"`
}

// A Chance is a probability together with the evidence for it. Simulated runs sample only the
// moments when the lock is at risk, so their Value is usually less than Events / Runs.
type Chance struct {
	Estimate
	Events int   `json:"events"` // 0, like Runs, if the chance was computed
	Runs   int   `json:"runs"`
	Basis  Basis `json:"basis,omitempty"` // empty if obtained by counting
}

// A Wait is the time from a fault until the next grant, for a client that requests the lock just as
// the fault occurs.
type Wait struct {
	Median  time.Duration `json:"median_ns"`
	Longest time.Duration `json:"longest_ns"`
	Runs    int           `json:"runs"`
}

// Incidents holds the expected number of incidents caused by a year's faults.
type Incidents struct {
	Unguarded Estimate `json:"unguarded"` // two simultaneous holders
	Guarded   Estimate `json:"guarded"`   // lost updates despite fencing; see Cell.Damage
	Runs      int      `json:"runs"`
}

// A Series shows how a row's results vary with the lease.
type Series struct {
	Row    string  `json:"row"`
	Points []Point `json:"points"`
}

// A Point holds a row's results for one lease duration.
type Point struct {
	Lease      time.Duration `json:"lease_ns"`
	Incidents  Incidents     `json:"incidents"`
	Bound      bool          `json:"bound,omitempty"` // Incidents.Unguarded is mostly upper bounds
	HolderDies Wait          `json:"holder_dies"`
}

// SentinelRow returns the row for a master with two replicas, where each of the three servers also
// runs a Sentinel.
func SentinelRow() Row { return Row{Name: "Sentinel", Masters: 1, Sentinel: true, Servers: 3} }

// MastersRow returns the row for n independent masters, where n must be between 1 and 7.
func MastersRow(n int) Row {
	names := []string{
		"one Redis", "two masters", "three masters", "four masters",
		"five masters", "six masters", "seven masters",
	}
	return Row{Name: names[n-1], Masters: n, Servers: n}
}

// rows returns the table's rows, sorted by increasing server count.
func (n Numbers) rows() []Row {
	rows := []Row{SentinelRow()}
	for masters := 1; masters <= maxMasters; masters++ {
		if slices.Contains([]int{1, 3, 5, 6, n.Masters}, masters) {
			rows = append(rows, MastersRow(masters))
		}
	}
	slices.SortStableFunc(rows, func(a, b Row) int { return a.Servers - b.Servers })
	return rows
}

func (r Row) quorum() int { return quorum.Majority(r.Masters) }

// mayBeDown returns how many masters can be down while locking stays available.
func (r Row) mayBeDown() int { return r.Masters - r.quorum() }

// mayBeFaulty returns how many masters can lose data or have an incorrect clock without breaking
// the guarantees. Any two quorums share at least 2*quorum - Masters masters, and one of those must
// be correct.
func (r Row) mayBeFaulty() int { return 2*r.quorum() - r.Masters - 1 }

// Compute returns the table for n, which must have been returned by [Parse].
func Compute(n Numbers) Table {
	t := Table{Numbers: n}
	for _, r := range n.rows() {
		for f := range faultCount {
			risk := n.Risk(r, f)
			r.Cells = append(r.Cells, Cell{
				Fault:      f.String(),
				TwoHolders: risk.twoHolders(),
				Damage:     Chance{Basis: Guarantee},
				DoubleRuns: float64(n.Names) * risk.DoubleRuns,
			})
		}
		r.RoundTrips = 1
		r.MasterDies = n.afterMasterDies(r)
		r.HolderDies = n.afterHolderDies()
		if n.yearly() {
			year := n.incidents(r)
			r.PerYear = &year
			t.Series = append(t.Series, n.series(r))
		}
		t.Rows = append(t.Rows, r)
	}
	return t
}

// incidents sums the yearly incidents over all lock names and all faults with a nonzero frequency.
func (n Numbers) incidents(r Row) (year Incidents) {
	for _, f := range n.yearlyFaults() {
		times := n.PerYear[f] * f.targets(n, r) * float64(n.Names)
		year.Unguarded = year.Unguarded.plus(n.Risk(r, f).twoHolders().Estimate, times)
	}
	return year
}

// incidentsWithoutBounds returns the number of unguarded incidents per year, excluding faults for
// which only an upper bound is known.
func (n Numbers) incidentsWithoutBounds(r Row) float64 {
	known := n
	for _, f := range n.yearlyFaults() {
		if n.Risk(r, f).Basis == Bound {
			known.PerYear[f] = 0
		}
	}
	return known.incidents(r).Unguarded.Value
}

// mostlyBounds reports whether upper bounds account for more than half of an incident total.
func mostlyBounds(all, withoutBounds float64) bool { return all > 2*withoutBounds }

// series evaluates r for a range of leases, skipping any that conflict with the other inputs.
func (n Numbers) series(r Row) Series {
	s := Series{Row: r.Name}
	values := n.Values()
	for _, lease := range []time.Duration{n.Lease / 10, n.Lease / 3, n.Lease, 3 * n.Lease, 10 * n.Lease} {
		values["lease"] = lease.Truncate(time.Millisecond).String()
		if other, err := Parse(values); err == nil {
			p := Point{Lease: other.Lease, Incidents: other.incidents(r), HolderDies: other.afterHolderDies()}
			p.Bound = mostlyBounds(p.Incidents.Unguarded.Value, other.incidentsWithoutBounds(r))
			s.Points = append(s.Points, p)
		}
	}
	return s
}
