// Package odds advises a team which lock to take: one Redis, Sentinel, or Redlock. The advice follows from two answers, from the
// guarantees of package redlock, and from formulas for the rest. [Simulate] checks the formulas against the real client in package sim.
// The package does no I/O, so it also runs in a browser.
//
// A holder extends its lease automatically, and stops working when the lock's context ends. A double run is a job during which another
// client gets the lock. docs/guide/odds.md describes the faults, and docs/design/measuring.md the formulas.
package odds

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/quorum"
)

// Table has the figures for some numbers. It is what programs read. The texts and the advice use only the numbers, so a
// stored table with counted figures gets them too.
type Table struct {
	Numbers Numbers  `json:"numbers"`
	Rows    []Row    `json:"rows"`             // the fewest servers first
	Series  []Series `json:"series,omitempty"` // only with faults per year
}

// A Row is one way to run the lock. All rows use the same client.
type Row struct {
	Name       string  `json:"name"`
	Masters    int     `json:"masters"`
	Sentinel   bool    `json:"sentinel,omitempty"`
	Servers    int     `json:"servers"`
	RoundTrips float64 `json:"round_trips"` // to acquire a free lock
	Cells      []Cell  `json:"cells"`

	MasterDies Wait       `json:"master_dies"` // for a free lock
	HolderDies Wait       `json:"holder_dies"`
	PerYear    *Incidents `json:"per_year,omitempty"`

	maxLag time.Duration // Sentinel with min-replicas-to-write 1: its min-replicas-max-lag
	rejoin bool          // the clients use redlock.WithRejoinDelay
}

// A Cell has the figures of one fault at a random moment.
type Cell struct {
	Fault      string  `json:"fault"`
	TwoHolders Chance  `json:"two_holders"` // of one name
	Damage     Chance  `json:"damage"`      // a lost update, although the resource checks the token of each read and write
	DoubleRuns float64 `json:"double_runs"` // the mean, over all names
}

// An Estimate is a value and the range of the true one. A count has its 95 % interval. If the value is 0, only High says something.
type Estimate struct {
	Value float64 `json:"value"`
	Low   float64 `json:"low"`
	High  float64 `json:"high"`
}

// A Chance is a probability, and what it rests on. Simulated runs sample only the moments of risk, so Value is less than Events / Runs.
type Chance struct {
	Estimate
	Events int   `json:"events"`
	Runs   int   `json:"runs"`
	Basis  Basis `json:"basis,omitempty"` // "" for a count
}

// A Wait is the time from a fault to the next grant, for a client that asks at that moment.
type Wait struct {
	Median  time.Duration `json:"median_ns"`
	Longest time.Duration `json:"longest_ns"`
	Runs    int           `json:"runs"`
}

// Incidents are what all faults of a year cause.
type Incidents struct {
	Unguarded Estimate `json:"unguarded"` // two holders
	Guarded   Estimate `json:"guarded"`   // a lost update in spite of the guard
	Runs      int      `json:"runs"`
}

// A Series shows how a row changes with the lease.
type Series struct {
	Row    string  `json:"row"`
	Points []Point `json:"points"`
}

// A Point has the figures of a row for one lease.
type Point struct {
	Lease      time.Duration `json:"lease_ns"`
	Incidents  Incidents     `json:"incidents"`
	Bound      bool          `json:"bound,omitempty"` // most of the unguarded incidents come from upper bounds
	HolderDies Wait          `json:"holder_dies"`
}

// SentinelRow is the row of a master with two replicas. Each of the three servers also runs a Sentinel.
func SentinelRow() Row { return Row{Name: "Sentinel", Masters: 1, Sentinel: true, Servers: 3} }

// MastersRow is the row of 1 to 7 independent masters.
func MastersRow(n int) Row {
	names := []string{"one Redis", "two masters", "three masters", "four masters", "five masters", "six masters", "seven masters"}
	return Row{Name: names[n-1], Masters: n, Servers: n}
}

// rows returns the rows of the table, with the fewest servers first.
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

// mayBeDown returns how many masters the lock can spare.
func (r Row) mayBeDown() int { return r.Masters - r.quorum() }

// mayBeFaulty returns how many masters may lose data or have a wrong clock, while the guarantees hold.
func (r Row) mayBeFaulty() int { return 2*r.quorum() - r.Masters - 1 }

// Compute returns the table for numbers that [Parse] has returned.
func Compute(n Numbers) Table {
	t := Table{Numbers: n}
	for _, r := range n.rows() {
		for f := range faultCount {
			risk := n.Risk(r, f)
			r.Cells = append(r.Cells, Cell{f.String(), risk.twoHolders(), n.damage(r, f), float64(n.Names) * risk.DoubleRuns})
		}
		r.RoundTrips, r.MasterDies, r.HolderDies = 1, n.afterMasterDies(r), n.afterHolderDies()
		if n.yearly() {
			year := n.incidents(r)
			r.PerYear, t.Series = &year, append(t.Series, n.series(r))
		}
		t.Rows = append(t.Rows, r)
	}
	return t
}

// incidents adds up the faults that have a frequency, over all names.
func (n Numbers) incidents(r Row) (year Incidents) {
	for _, f := range n.yearlyFaults() {
		times := n.PerYear[f] * f.targets(n, r) * float64(n.Names)
		year.Unguarded = year.Unguarded.plus(n.Risk(r, f).twoHolders().Estimate, times)
		year.Guarded = year.Guarded.plus(n.damage(r, f).Estimate, times)
	}
	return year
}

// incidentsWithoutBounds returns the unguarded incidents of a year, without the faults for which only an upper bound is known.
func (n Numbers) incidentsWithoutBounds(r Row) float64 {
	known := n
	for _, f := range n.yearlyFaults() {
		if n.Risk(r, f).Basis == Bound {
			known.PerYear[f] = 0
		}
	}
	return known.incidents(r).Unguarded.Value
}

// mostlyBounds reports whether more than half of some incidents come from upper bounds.
func mostlyBounds(all, withoutBounds float64) bool { return all > 2*withoutBounds }

// series varies the lease. It leaves out the leases that do not fit the other numbers.
func (n Numbers) series(r Row) Series {
	s, values := Series{Row: r.Name}, n.Values()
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
