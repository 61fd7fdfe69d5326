package change

import (
	"math/bits"
	"slices"
	"strings"
	"testing"
	"time"
)

func newSetup(letters string, quorum int) Setup { return Setup{strings.Split(letters, ""), quorum} }

// quorums returns each smallest quorum, with a bit for each master.
func quorums(s Setup) (all []uint) {
	var masters uint
	for _, name := range s.Masters {
		masters |= 1 << (name[0] - 'A')
	}
	for set := masters; set > 0; set = (set - 1) & masters {
		if bits.OnesCount(set) == s.Quorum {
			all = append(all, set)
		}
	}
	return all
}

// leastShared is Overlap by trial.
func leastShared(a, b Setup) int {
	least, others := len(a.Masters), quorums(b)
	for _, q := range quorums(a) {
		for _, other := range others {
			least = min(least, bits.OnesCount(q&other))
		}
	}
	return least
}

// eachPair visits all pairs of 1 to 7 masters, with all quorums and all numbers of shared masters.
func eachPair(visit func(from, to Setup)) {
	const letters = "ABCDEFGHIJKLMN"
	for n := 1; n <= 7; n++ {
		for m := 1; m <= 7; m++ {
			for shared := range min(n, m) + 1 {
				for q := n/2 + 1; q <= n; q++ {
					for r := m/2 + 1; r <= m; r++ {
						visit(newSetup(letters[:n], q), newSetup(letters[n-shared:n-shared+m], r))
					}
				}
			}
		}
	}
}

func TestPlanKeepsQuorumsOverlappingForEachPairOfSetups(t *testing.T) {
	pairs := 0
	eachPair(func(from, to Setup) {
		pairs++
		steps := Plan(from, to)
		if last := steps[len(steps)-1]; !slices.Equal(last.Masters, to.Masters) || last.Quorum != to.Quorum {
			t.Fatalf("%v to %v: %v", from, to, steps)
		}
		needed := min(leastShared(from, from), leastShared(to, to))
		before := from
		for _, step := range steps {
			if leastShared(before, step) < needed || 2*step.Quorum-len(step.Masters) < needed || step.Spare() < min(from.Spare(), to.Spare()) {
				t.Errorf("%v to %v: %v is too weak", from, to, step)
			}
			before = step
		}
		if len(steps) == 1 {
			return
		}
		smaller := Setup{steps[0].Masters, steps[0].Quorum - 1}
		if min(leastShared(from, smaller), leastShared(smaller, to), 2*smaller.Quorum-len(smaller.Masters)) >= needed {
			t.Errorf("%v to %v: %v would be enough", from, to, smaller)
		}
		if leastShared(from, to) >= needed {
			t.Errorf("%v to %v: one step would be enough", from, to)
		}
	})
	t.Logf("%d pairs", pairs)
}

func TestWaitCoversLocksClocksAndCounters(t *testing.T) {
	const s = time.Second
	for times, want := range map[Times]time.Duration{
		{}:                                 5 * s,
		{Lease: 10 * s}:                    15 * s,
		{Lease: 10 * s, MinHold: 20*s + 1}: 21 * s,
		{Slowest: -20 * s, Fastest: 7 * s}: 32 * s,
		{Counter: time.Hour}:               time.Hour + 3*s,
	} {
		if got := times.Wait(); got != want {
			t.Errorf("%+v: %v, want %v", times, got, want)
		}
	}
}
