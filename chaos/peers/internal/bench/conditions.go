package bench

import (
	"fmt"
	"slices"

	"github.com/quorumlock/quorumlock/internal/speed"
)

// A condition is a combination of load and network under which the contenders are measured.
type condition struct {
	name    string
	network network
	load    load
	format  func(n network, samples []float64) string
}

// A section defines a table that has a column for each condition. It is printed once per group.
type section struct {
	title      string
	ratios     bool // whether a peer's cells include the ratio of quorumlock's figure to the peer's
	conditions []condition
}

var sections = []section{
	{title: "throughput", ratios: true, conditions: []condition{
		{"128 callers", zones, tightLoop(1, 128), formatThroughput},
		{"1,024 callers", zones, tightLoop(1, 1024), formatThroughput},
		{"four callers", zones, tightLoop(1, 4), formatThroughput},
		{"one caller", zones, tightLoop(1, 1), formatThroughput},
		{"32 clients, one caller each", zones, tightLoop(32, 1), formatThroughput},
	}},
	{title: "throughput", ratios: true, conditions: []condition{
		{"128 callers", loopback, tightLoop(1, 128), formatThroughput},
		{"one caller", loopback, tightLoop(1, 1), formatThroughput},
	}},
	{title: "more calls than a client can serve", ratios: true, conditions: []condition{
		{"30,000 callers at once", loopback, burst(30_000), formatThroughput},
		{"arrivals at 1.5 times the capacity", loopback, overload(1.5), formatThroughput},
	}},
	{title: "one hot lock, held for 1 ms", ratios: true, conditions: []condition{
		{"one client, 16 callers", zones, hotLock(1, 16), formatThroughput},
		{"4 clients, 4 callers each", zones, hotLock(4, 4), formatThroughput},
		{"16 clients, one caller each", zones, hotLock(16, 1), formatThroughput},
	}},
	{title: "latency in round trips", conditions: []condition{
		{"p50 / p99 of acquire at 200 locks/s", regions, arrivals(200), formatPercentiles},
		{"handover", remote, handOvers(100), formatMedian},
	}},
}

// results maps each contender that ran to its samples, ordered by round.
type results map[*contender][]float64

// hasOneNetwork reports whether all conditions share a network. The title then names that network.
// Otherwise each column names its own.
func (s section) hasOneNetwork() bool {
	return !slices.ContainsFunc(s.conditions, func(c condition) bool { return c.network != s.conditions[0].network })
}

// heading returns the title of g's table.
func (s section) heading(g group) string {
	title := g.title + ": " + s.title
	if s.hasOneNetwork() {
		title += ", " + g.distance(s.conditions[0].network)
	}
	return title
}

// distance describes n as g's contenders see it.
func (g group) distance(n network) string {
	if g.ours == onOne && !n.direct {
		return fmt.Sprintf("%g ms away", n.quorumMS())
	}
	return n.String()
}

// table returns a row for each member of g that ran. columns holds the results of each condition.
func (s section) table(g group, columns []results) table {
	header := []string{""}
	if s.ratios {
		header[0] = "pairs/s (quorumlock : peer)"
	}
	for _, of := range s.conditions {
		name := of.name
		if !s.hasOneNetwork() {
			name += ", " + g.distance(of.network)
		}
		header = append(header, name)
	}
	t := table{header}
	for _, c := range g.members() {
		if len(columns[0][c]) == 0 {
			continue
		}
		row := []string{c.name}
		for i, of := range s.conditions {
			samples := columns[i]
			cell := of.format(of.network, samples[c])
			if s.ratios && c != g.ours {
				cell += fmt.Sprintf(" (%.2f:1)", ratio(samples[g.ours], samples[c]))
			}
			row = append(row, cell)
		}
		t = append(t, row)
	}
	return t
}

// formatPercentiles returns the median and 99th percentile latency, in round trips.
func formatPercentiles(n network, ms []float64) string {
	trip := n.quorumMS()
	return fmt.Sprintf("%.2f / %.2f", median(ms)/trip, speed.Percentile(ms, 99)/trip)
}

// formatMedian returns the median latency, in round trips.
func formatMedian(n network, ms []float64) string {
	return fmt.Sprintf("%.1f", median(ms)/n.quorumMS())
}

// formatThroughput returns the median throughput.
func formatThroughput(_ network, perSecond []float64) string {
	return fmt.Sprintf("%.0f", median(perSecond))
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
