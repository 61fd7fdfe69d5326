// Package odds computes the table that compares one Redis, Sentinel, and three, five and six masters for the numbers of a team. The real
// client plays every run in package sim. The package does no I/O, so it also runs in a browser.
//
// Jobs for one lock arrive as a Poisson process, each at a random client. A client takes its jobs one after the other. For each it calls Do
// with automatic extension, reads the resource, works, and writes. It stops working when the lock's context ends, but still writes, as if
// that write were under way. A cell is the chance that one fault, at a random moment, lets a client in while another one is at work.
//
// docs/guide/choosing.md describes the faults and the statistics.
package odds

import "time"

// Table has the figures for some numbers. The same numbers give the same table.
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
}

// A Cell has the chances of one fault at a random moment.
type Cell struct {
	Fault      string `json:"fault"`
	TwoHolders Chance `json:"two_holders"`
	Damage     Chance `json:"damage"` // a lost update, although the resource checks the token of each read and write
}

// An Estimate is a value with its 95 % interval. If no run had the event, the value is 0, and only High says something.
type Estimate struct {
	Value float64 `json:"value"`
	Low   float64 `json:"low"`
	High  float64 `json:"high"`
}

// A Chance is a probability, and the runs behind it. These sample only the moments of risk, so Value is less than Events / Runs.
type Chance struct {
	Estimate
	Events int `json:"events"`
	Runs   int `json:"runs"`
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
	HolderDies Wait          `json:"holder_dies"`
}

// Cell returns the cell of a fault, which is empty if the row has none.
func (r Row) Cell(f Fault) Cell {
	for _, c := range r.Cells {
		if c.Fault == f.String() {
			return c
		}
	}
	return Cell{}
}
