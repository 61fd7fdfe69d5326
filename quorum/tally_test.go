package quorum_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/quorum"
)

// A tallyModel is the simplest implementation of a Tally: it keeps every vote in a map.
type tallyModel struct {
	voters, need int
	votes        map[int]bool
}

// add records a vote, and reports whether it counts.
func (m *tallyModel) add(voter int, yes bool) bool {
	_, repeated := m.votes[voter]
	if repeated || voter < 0 || voter >= m.voters {
		return false
	}
	m.votes[voter] = yes
	return true
}

// requireMatch compares everything that a tally reports with the model.
func (m *tallyModel) requireMatch(t *rapid.T, tally *quorum.Tally) {
	yes := 0
	for _, vote := range m.votes {
		if vote {
			yes++
		}
	}
	no := len(m.votes) - yes
	want := quorum.Open
	switch {
	case yes >= m.need:
		want = quorum.Won
	case m.voters-no < m.need:
		want = quorum.Lost
	}

	require.Equal(t, yes, tally.Yes(), "Yes")
	require.Equal(t, no, tally.No(), "No")
	require.Equal(t, m.voters-len(m.votes), tally.Pending(), "Pending")
	require.Equal(t, want, tally.Outcome(), "Outcome after %d yes and %d no votes", yes, no)
	require.Equal(t, want == quorum.Won, tally.Won(), "Won")
	require.Equal(t, want == quorum.Lost, tally.Lost(), "Lost")
	require.Equal(t, want != quorum.Open, tally.Decided(), "Decided")
}

func TestTallyMatchesASimpleModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		// A tally stores 64 voters per word, so the sizes cover one word, its boundary, and several.
		n := rapid.OneOf(rapid.IntRange(-1, 9), rapid.IntRange(60, 70), rapid.IntRange(120, 300)).Draw(t, "voters")
		need := rapid.IntRange(-1, n+2).Draw(t, "need")
		tally := quorum.NewTally(n, need)
		// NewTally treats a negative number of voters as none, and always needs at least one vote.
		model := tallyModel{voters: max(n, 0), need: max(need, 1), votes: map[int]bool{}}
		model.requireMatch(t, &tally)

		// Some votes are repeated, and some come from voters that do not exist.
		for range rapid.IntRange(0, 2*model.voters+4).Draw(t, "votes") {
			voter := rapid.IntRange(-2, model.voters+2).Draw(t, "voter")
			yes := rapid.Bool().Draw(t, "yes")
			wantCounted := model.add(voter, yes)
			before := tally.Outcome()

			counted := tally.Add(voter, yes)

			require.Equal(t, wantCounted, counted, "Add(%d, %t)", voter, yes)
			model.requireMatch(t, &tally)
			if before != quorum.Open {
				require.Equal(t, before, tally.Outcome(), "a decided outcome must be final")
			}
		}
	})
}

func TestTallyOfFiveDoesNotAllocate(t *testing.T) {
	allocations := testing.AllocsPerRun(100, func() {
		tally := quorum.NewTally(5, 3)
		for voter := 0; !tally.Decided(); voter++ {
			tally.Add(voter, true)
		}
	})

	assert.Zero(t, allocations)
}

func ExampleTally() {
	tally := quorum.NewTally(5, 3)
	votes := []struct {
		voter int
		yes   bool
	}{
		{voter: 4, yes: true},
		{voter: 0, yes: false},
		{voter: 4, yes: true}, // a repeated vote does not count
		{voter: 2, yes: true},
		{voter: 1, yes: true},
	}
	for _, vote := range votes {
		counted := tally.Add(vote.voter, vote.yes)
		fmt.Println(vote.voter, counted, tally.Outcome())
	}
	fmt.Println(tally.Yes(), "yes,", tally.No(), "no,", tally.Pending(), "pending")
	// Output:
	// 4 true open
	// 0 true open
	// 4 false open
	// 2 true open
	// 1 true won
	// 3 yes, 1 no, 1 pending
}
