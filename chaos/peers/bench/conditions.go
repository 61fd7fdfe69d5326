package bench

import (
	"fmt"

	"github.com/quorumlock/quorumlock/internal/speed"
)

// A condition is a combination of load and network under which the contenders are measured.
type condition struct {
	name    string
	network network
	load    load
	rows    func(condition, results) table
}

// sections defines the comparison tables. The first one appears in the README.
var sections = []struct {
	title      string
	conditions []condition
}{
	{"Headline", []condition{
		{"round trips to acquire, p50 / p99: 200 locks/s, quorum 30 ms away", regions, arrivals(200), percentileRows},
		{"round trips of a handover between busy clients, 20 ms away", remote, handOvers(100), medianRows},
		{"pairs/s: 128 callers, 1 to 2 ms away", zones, tightLoop(1, 128), rateRows},
		{"pairs/s: 32 clients with one caller each, 1 to 2 ms away", zones, tightLoop(32, 1), rateRows},
		{"pairs/s: four callers, 1 to 2 ms away", zones, tightLoop(1, 4), rateRows},
		{"pairs/s: one caller, 1 to 2 ms away", zones, tightLoop(1, 1), rateRows},
	}},
	{"Loopback without persistence", []condition{
		{"pairs/s: 128 callers", loopback, tightLoop(1, 128), rateRows},
		{"pairs/s: one caller", loopback, tightLoop(1, 1), rateRows},
	}},
}

// results maps each contender that ran to its samples, ordered by round.
type results map[*contender][]float64

// row returns a row with a cell for each contender.
func (r results) row(name string, cell func(*contender) string) []string {
	cells := make([]string, len(contenders))
	for i, c := range contenders {
		if len(r[c]) > 0 {
			cells[i] = cell(c)
		}
	}
	return append([]string{name}, cells...)
}

// percentileRows reports the median and 99th percentile latency, in round trips.
func percentileRows(of condition, r results) table {
	trip := of.network.quorumMS()
	return table{r.row(of.name, func(c *contender) string {
		return fmt.Sprintf("%.2f / %.2f", median(r[c])/trip, speed.Percentile(r[c], 99)/trip)
	})}
}

// medianRows reports the median latency, in round trips.
func medianRows(of condition, r results) table {
	return table{r.row(of.name, func(c *contender) string {
		return fmt.Sprintf("%.1f", median(r[c])/of.network.quorumMS())
	})}
}

// rateRows reports each contender's median throughput and how quorumlock compares with it.
func rateRows(of condition, r results) table {
	return table{
		r.row(of.name, func(c *contender) string { return fmt.Sprintf("%.0f", median(r[c])) }),
		r.row("… quorumlock's, divided by these", func(c *contender) string {
			if c.rival == nil {
				return ""
			}
			return fmt.Sprintf("%.2f", ratio(r[c.rival], r[c]))
		}),
	}
}

// ratio returns the median of the per-round ratios, so that a machine slowdown lasting a whole
// round does not affect the result.
func ratio(dividends, divisors []float64) float64 {
	var ratios []float64
	for round, dividend := range dividends {
		ratios = append(ratios, dividend/divisors[round])
	}
	return median(ratios)
}

func median(values []float64) float64 { return speed.Percentile(values, 50) }
