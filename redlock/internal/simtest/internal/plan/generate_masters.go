package plan

import (
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/internal/change"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/random"
)

// This file generates the masters of a plan: how many there are, whose clock is wrong, and which of
// them the clients use. While the list of masters is being changed, the clients have the setups of
// two consecutive steps of that change, so their quorums still overlap.
//
// A repeated value in a call of OneOf is more likely to be chosen. g.extra and g.rare decide at
// random whether the plan uses an unusual option.

// clockDrift is how fast or slow a drifting clock runs. Two clocks that drift apart differ by 0.8 %,
// which is within redlock.DefaultDriftFactor.
const clockDrift = 0.004

// drawMasters chooses the masters' clocks, and either one list of masters or two consecutive steps
// of a change.
func (g *generator) drawMasters(family shape) {
	n := random.OneOf(g, 1, 2, 3, 3, 3, 3, 4, 5, 5, 6, 7)
	g.setups = []change.Setup{majoritySetup(0, n)}
	if g.Percent(family.change) {
		c := random.OneOf(g, masterChanges...)
		before := majoritySetup(0, c.oldEnd)
		after := majoritySetup(c.newStart, c.newEnd)
		steps := append([]change.Setup{before}, change.Plan(before, after)...)
		first := g.IntN(len(steps) - 1)
		n, g.setups = c.newEnd, steps[first:first+2]
	} else if g.Percent(10) {
		g.setups[0].Quorum = min(n/2+2, n) // one more than a majority
	}

	g.Masters = make([]ClockSpec, n)
	if g.Percent(family.wrongClock) {
		wrong := &g.Masters[g.IntN(n)]
		wrong.Ahead = random.OneOf(g, 500*ms, 3*second, 3*second, -3*second, time.Hour, -time.Hour, -time.Hour)
	}
	for i := range g.Masters {
		if g.extra() {
			g.Masters[i].Drift = random.OneOf(g, -clockDrift, clockDrift)
		}
	}
}

// useExactMasters replaces the masters with n whose clocks are exact, and whose quorum is a majority.
func (g *generator) useExactMasters(n int) {
	g.Masters = make([]ClockSpec, n)
	g.setups = []change.Setup{majoritySetup(0, n)}
}

// majoritySetup returns the masters in [from, to), with a majority as the quorum.
func majoritySetup(from, to int) (s change.Setup) {
	for master := from; master < to; master++ {
		s.Masters = append(s.Masters, strconv.Itoa(master))
	}
	s.Quorum = len(s.Masters)/2 + 1
	return s
}

// A masterChange replaces the masters [0, oldEnd) with the masters [newStart, newEnd).
type masterChange struct{ oldEnd, newStart, newEnd int }

var masterChanges = []masterChange{
	{oldEnd: 1, newEnd: 3},
	{oldEnd: 3, newEnd: 5},
	{oldEnd: 3, newEnd: 5},
	{oldEnd: 5, newEnd: 6},
	{oldEnd: 3, newStart: 1, newEnd: 4},
	{oldEnd: 5, newStart: 1, newEnd: 6},
}

// allMasters returns the numbers of the masters.
func (g *generator) allMasters() (all []int) {
	for master := range g.Masters {
		all = append(all, master)
	}
	return all
}
