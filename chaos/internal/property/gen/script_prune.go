package gen

// This file generates the smaller variants of a script, to shorten a counterexample.

import "slices"

// Prune removes steps and partitions while the script still breaks the property, so the last script
// for which breaks returns true is the shortest. It is needed because rapid cannot shrink a script
// below the generator's minimum length.
func (s Script) Prune(breaks func(Script) bool) {
	for _, smaller := range s.smaller() {
		if breaks(smaller) {
			smaller.Prune(breaks)
			return
		}
	}
}

// smaller returns the candidates for pruning: prefixes of the script, and copies with one step, two
// steps or one partitioned master removed. Pairs are included because an acquisition can often be
// removed only together with its release.
func (s Script) smaller() (all []Script) {
	for length := 1; length < len(s.Steps); length *= 2 {
		all = append(all, Script{Cuts: s.Cuts, Faulty: s.Faulty, Steps: s.Steps[:length]})
	}
	for i := range s.Steps {
		all = append(all, s.withoutStep(i))
	}
	for i := range s.Steps {
		for earlier := range i {
			all = append(all, s.withoutStep(i).withoutStep(earlier))
		}
	}
	for client, cuts := range s.Cuts {
		for i := range cuts {
			healed := s
			healed.Cuts[client] = slices.Concat(cuts[:i], cuts[i+1:])
			all = append(all, healed)
		}
	}
	return all
}

// withoutStep returns a copy of the script without step i.
func (s Script) withoutStep(i int) Script {
	s.Steps = slices.Concat(s.Steps[:i], s.Steps[i+1:])
	return s.renumbered()
}
