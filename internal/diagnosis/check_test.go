package diagnosis

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestConcludeFindsTheSameServerAnywhereInTheList(t *testing.T) {
	tests := []struct {
		name   string
		runIDs string // one letter per master
		want   []int  // the masters that repeat an earlier one
	}{
		{name: "all different", runIDs: "abcde"},
		{name: "first two", runIDs: "aabcd", want: []int{1}},
		{name: "first and last", runIDs: "abcda", want: []int{4}},
		{name: "in the middle", runIDs: "abcbd", want: []int{3}},
		{name: "two pairs", runIDs: "abcab", want: []int{3, 4}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var h Health
			for _, id := range tt.runIDs {
				h.Masters = append(h.Masters, MasterHealth{Reachable: true, RunID: string(id)})
			}

			h.conclude(&Config{Quorum: 3})

			var got []int
			for i, m := range h.Masters {
				if slices.ContainsFunc(m.Findings, func(f Finding) bool { return f.Code == FindingSameServer }) {
					got = append(got, i)
				}
			}
			assert.Equal(t, tt.want, got)
		})
	}
}
