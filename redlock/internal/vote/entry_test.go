package vote

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// mayFollow is the specification of Permit: a step may change the token only by raising it, and only
// if no reader has accepted the earlier token.
func mayFollow(taken []Step, step Step) bool {
	for _, earlier := range taken {
		raisesUnacceptedToken := earlier.Action == Confirm && earlier.Token < step.Token
		if earlier.Token != step.Token && !raisesUnacceptedToken {
			return false
		}
	}
	return true
}

// The test tries every sequence of up to four steps with three tokens.
func TestPermitAcceptsOneTokenAndConfirmsNoLargerOne(t *testing.T) {
	const maxSteps = 4
	steps := []Step{
		{Action: Accept, Token: 1}, {Action: Confirm, Token: 1},
		{Action: Accept, Token: 2}, {Action: Confirm, Token: 2},
		{Action: Accept, Token: 3}, {Action: Confirm, Token: 3},
	}

	var visit func(entry EntryToken, taken []Step)
	visit = func(entry EntryToken, taken []Step) {
		accepted := slices.ContainsFunc(taken, func(step Step) bool { return step.Action == Accept })
		require.Equal(t, accepted, entry.Final(), "after %+v", taken)
		if len(taken) == maxSteps {
			return
		}
		for _, step := range steps {
			next := entry // a copy, because Permit changes it

			permitted := next.Permit(step) == step

			require.Equal(t, mayFollow(taken, step), permitted, "%+v after %+v", step, taken)
			if permitted {
				visit(next, append(taken, step))
			}
		}
	}
	visit(EntryToken{}, nil)
}
