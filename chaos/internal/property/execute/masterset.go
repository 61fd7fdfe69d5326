package execute

// This file defines a set of masters that is comparable, and that prints well in a story.

import "github.com/quorumlock/quorumlock/chaos/internal/english"

// A masterSet is a bit set of the masters A to E.
type masterSet uint8

// setOf returns the set of the masters with the given one-letter names.
func setOf(masters []string) (set masterSet) {
	for _, master := range masters {
		set |= 1 << (master[0] - 'A')
	}
	return set
}

func (set masterSet) has(master string) bool { return set&setOf([]string{master}) != 0 }

// String describes the set for a story, for example as "masters A, B and D".
func (set masterSet) String() string {
	var names []string
	for i, name := range "ABCDE" {
		if set&(1<<i) != 0 {
			names = append(names, string(name))
		}
	}

	switch len(names) {
	case 0:
		return "no master"
	case 1:
		return "master " + names[0]
	default:
		return "masters " + english.List(names)
	}
}
