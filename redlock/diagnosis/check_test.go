package diagnosis

import (
	"slices"
	"testing"
)

func TestConcludeFindsTheSameServerAnywhereInTheList(t *testing.T) {
	for runIDs, want := range map[string][]int{"abcde": nil, "aabcd": {1}, "abcda": {4}, "abcbd": {3}, "abcab": {3, 4}} {
		var h Health
		for _, id := range runIDs {
			h.Masters = append(h.Masters, MasterHealth{Reachable: true, RunID: string(id)})
		}
		h.conclude(&Config{Quorum: 3})
		var got []int
		for i, m := range h.Masters {
			if slices.ContainsFunc(m.Findings, func(f Finding) bool { return f.Code == FindingSameServer }) {
				got = append(got, i)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: the masters %v have the finding, want %v", runIDs, got, want)
		}
	}
}
