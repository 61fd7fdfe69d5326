package odds

import (
	"cmp"
	"slices"
)

// The advice takes the fewest servers that go on as the team needs, with the settings that make restarts safe. It takes more servers only
// if they spare more money than they cost, through the faults that no setting covers.

// uncovered returns the faults in which a row still differs from others with those settings. No setting helps if a restart is a failover.
func (n Numbers) uncovered(r Row) []Fault {
	if r.Sentinel && n.Restart > n.DownAfter {
		return []Fault{Death, Cut, ClockJump, Restart, PowerLoss}
	}
	return []Fault{Death, Cut, ClockJump}
}

// A fault without a frequency happens between so many times a year. A server that has it more often needs repair, not company.
const rarest, commonest = 0.01, 1

// candidates returns the rows that go on as the team needs, with the cheapest first.
func (n Numbers) candidates() []Row {
	several := []Row{MastersRow(3), MastersRow(4)}
	switch {
	case n.GoOn == WithTwoDown:
		return []Row{MastersRow(5), MastersRow(6)}
	case n.GoOn == WithOneDown || n.GoOn == AfterFailover && n.Data == Unguarded:
		return several
	case n.GoOn == AfterFailover:
		return append([]Row{n.curedSentinel()}, several...)
	}
	return append([]Row{MastersRow(1)}, several...)
}

// price returns what the servers of a row cost a year. A team that runs a failover already pays nothing more for it.
func (n Numbers) price(r Row) float64 {
	if r.Sentinel {
		return 0
	}
	return float64(r.Servers) * n.ServerCost
}

// doubleRuns returns those of a year that no setting covers, if each fault without a frequency happens so often.
func (n Numbers) doubleRuns(r Row, guess float64) (sum float64) {
	for _, f := range n.uncovered(r) {
		perYear := guess
		if n.hasFrequency[f] {
			perYear = n.PerYear[f]
		}
		sum += perYear * f.targets(n, r) * float64(n.Names) * n.Risk(r, f).DoubleRuns
	}
	return sum
}

// cheapest returns the candidate whose servers and double runs cost least.
func (n Numbers) cheapest(guess float64) Row {
	total := func(r Row) float64 { return n.price(r) + n.Cost*n.doubleRuns(r, guess) }
	return slices.MinFunc(n.candidates(), func(a, b Row) int { return cmp.Compare(total(a), total(b)) })
}

// A choice is the row to take. If it depends on a frequency that the team has not given, there is a second row.
type choice struct {
	row, ifOften Row
	breakEven    float64 // per year; 0 without a second row
}

func (n Numbers) choose() choice {
	c := choice{row: n.cheapest(rarest), ifOften: n.cheapest(commonest)}
	if c.row.Name != c.ifOften.Name {
		spared := func(guess float64) float64 {
			return n.Cost * (n.doubleRuns(c.row, guess) - n.doubleRuns(c.ifOften, guess))
		}
		c.breakEven = (n.price(c.ifOften) - n.price(c.row) - spared(0)) / (spared(1) - spared(0))
	}
	return c
}
