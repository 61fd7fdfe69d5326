//go:build unix && !race

package chaos_test

import "slices"

// prune removes steps and partitions while the script still breaks the property, so the last script
// for which breaks returns true is the shortest. It is needed because rapid cannot shrink a script
// below the generator's minimum length.
func (s script) prune(breaks func(script) bool) {
	for _, smaller := range s.smaller() {
		if breaks(smaller) {
			smaller.prune(breaks)
			return
		}
	}
}

// smaller returns the candidates for pruning: prefixes of the script, and copies with one step, two
// steps or one partitioned master removed. Pairs are included because an acquisition can often be
// removed only together with its release.
func (s script) smaller() (all []script) {
	for length := 1; length < len(s.steps); length *= 2 {
		all = append(all, script{cuts: s.cuts, faulty: s.faulty, steps: s.steps[:length]})
	}
	for i := range s.steps {
		all = append(all, s.withoutStep(i))
	}
	for i := range s.steps {
		for earlier := range i {
			all = append(all, s.withoutStep(i).withoutStep(earlier))
		}
	}
	for client, cuts := range s.cuts {
		for i := range cuts {
			healed := s
			healed.cuts[client] = slices.Concat(cuts[:i], cuts[i+1:])
			all = append(all, healed)
		}
	}
	return all
}

// withoutStep returns a copy of the script without step i.
func (s script) withoutStep(i int) script {
	s.steps = slices.Concat(s.steps[:i], s.steps[i+1:])
	return s.renumbered()
}
