package change

import (
	"fmt"
	"math/bits"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// newSetup returns a setup with one master for each letter.
func newSetup(letters string, quorum int) Setup {
	return Setup{Masters: strings.Split(letters, ""), Quorum: quorum}
}

// quorums returns each smallest quorum, with a bit for each master.
func quorums(s Setup) (all []uint) {
	var masters uint
	for _, name := range s.Masters {
		masters |= 1 << (name[0] - 'A')
	}
	for set := masters; set > 0; set = (set - 1) & masters { // each subset
		if bits.OnesCount(set) == s.Quorum {
			all = append(all, set)
		}
	}
	return all
}

// leastShared returns the fewest masters that a quorum of a shares with a quorum of b. Unlike
// Overlap, it tries all pairs of quorums.
func leastShared(a, b Setup) int {
	least, others := len(a.Masters), quorums(b)
	for _, q := range quorums(a) {
		for _, other := range others {
			least = min(least, bits.OnesCount(q&other))
		}
	}
	return least
}

// selfOverlap returns the fewest masters that two quorums of one setup share.
func selfOverlap(s Setup) int { return 2*s.Quorum - len(s.Masters) }

// eachPair visits all pairs of 1 to 7 masters, with all quorums and all numbers of shared masters.
func eachPair(visit func(from, to Setup)) {
	const letters = "ABCDEFGHIJKLMN"
	for n := 1; n <= 7; n++ {
		for m := 1; m <= 7; m++ {
			for shared := range min(n, m) + 1 {
				// The shared masters end one list and begin the other, as B and C do in ABC and BCDE.
				from, to := letters[:n], letters[n-shared:n-shared+m]
				for fromQuorum := n/2 + 1; fromQuorum <= n; fromQuorum++ {
					for toQuorum := m/2 + 1; toQuorum <= m; toQuorum++ {
						visit(newSetup(from, fromQuorum), newSetup(to, toQuorum))
					}
				}
			}
		}
	}
}

// During a deployment, clients of two consecutive steps run side by side, and exclude each other only if their
// quorums share masters. They must share as many as two quorums do in the weaker of the first and the last setup.
func TestPlanKeepsQuorumsOverlappingForEachPairOfSetups(t *testing.T) {
	pairs := 0
	eachPair(func(from, to Setup) {
		pairs++
		needed := min(leastShared(from, from), leastShared(to, to))

		steps := Plan(from, to)

		plan := fmt.Sprintf("from %v to %v in the steps %v", from, to, steps)
		require.Equal(t, to, steps[len(steps)-1], plan)

		// No step is less safe or less available than both ends.
		before := from
		for _, step := range steps {
			assert.GreaterOrEqual(t, leastShared(before, step), needed, "overlap of %v with %v, %s", before, step, plan)
			assert.GreaterOrEqual(t, selfOverlap(step), needed, "overlap within %v, %s", step, plan)
			assert.GreaterOrEqual(t, step.Spare(), min(from.Spare(), to.Spare()), "spare masters of %v, %s", step, plan)
			before = step
		}
		if len(steps) == 1 {
			return
		}

		// The intermediate step is necessary, and its quorum is as small as possible.
		assert.Less(t, leastShared(from, to), needed, "one step would be enough, %s", plan)
		smaller := Setup{Masters: steps[0].Masters, Quorum: steps[0].Quorum - 1}
		overlap := min(leastShared(from, smaller), leastShared(smaller, to), selfOverlap(smaller))
		assert.Less(t, overlap, needed, "%v would be enough, %s", smaller, plan)
	})
	t.Logf("%d pairs", pairs)
}

// Tokens may differ from a clock by 2 s in each direction, and the wait is the next whole second.
// That makes 5 s if nothing else counts.
func TestWaitCoversLocksClocksAndCounters(t *testing.T) {
	const s = time.Second
	tests := map[string]struct {
		times Times
		want  time.Duration
	}{
		"nothing else counts": {want: 5 * s},
		"a lease":             {times: Times{Lease: 10 * s}, want: (10 + 5) * s},
		// The hold outlasts those 15 s, and is only rounded up.
		"a longer minimum hold": {times: Times{Lease: 10 * s, MinHold: 20*s + time.Nanosecond}, want: 21 * s},
		"skewed clocks":         {times: Times{Slowest: -20 * s, Fastest: 7 * s}, want: (20 + 7 + 5) * s},
		// A counter is exact, so the 2 s apply in only one direction.
		"a counter that is ahead": {times: Times{Counter: time.Hour}, want: time.Hour + 3*s},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, test.want, test.times.Wait())
		})
	}
}
