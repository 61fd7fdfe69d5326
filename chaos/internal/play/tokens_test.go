package play

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// A token that arrives out of order gets a fraction, so that earlier tokens keep their numbers.
func TestShortTokensKeepOrderAndEquality(t *testing.T) {
	tokens := ShortTokens{}

	for _, token := range []int64{5000000, 7000000, 5000000, 6000000, 4000000, 12} {
		tokens.Add(token)
	}

	assert.Equal(t, "#0.5 #1 #1.5 #2", tokens.Shorten("4000000 5000000 6000000 7000000"))
	assert.Equal(t, "12", tokens.Shorten("12"), "a token that is already short")
	assert.Equal(t, "50000001", tokens.Shorten("50000001"), "a number that only starts like a token")
}
