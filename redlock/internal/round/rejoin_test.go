package round

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/redlock/internal/vote"
)

// The caller reads the overruled votes without the round's mutex, while further replies arrive.
func TestOverruledRoundKeepsItsOwnVotes(t *testing.T) {
	r := new(Round)
	r.Ballot = vote.NewBallot(&r.Request, 3, make([]vote.Vote, 5))
	r.Veto(3, "a holder with another list")

	overruled := r.Decide(r.overruled)
	r.Veto(4, "a later reply")

	assert.True(t, overruled.Votes[3].Vetoes())
	assert.False(t, overruled.Votes[4].Vetoes())
}
