package overlap_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock/internal/overlap"
)

func TestRunOverlapsCallsUpToTheirLimit(t *testing.T) {
	tests := map[string]struct {
		limits []int // for each call
		want   string
	}{
		"no calls":            {nil, ""},
		"one at a time":       {[]int{1, 1, 1}, "send0 wait0 send1 wait1 send2 wait2"},
		"two at a time":       {[]int{2, 2, 2}, "send0 send1 wait0 send2 wait1 wait2"},
		"all at once":         {[]int{3, 3, 3}, "send0 send1 send2 wait0 wait1 wait2"},
		"the last runs alone": {[]int{3, 3, 1}, "send0 send1 wait0 wait1 send2 wait2"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			var steps []string

			overlap.Run(len(test.limits), func(i int) int { return test.limits[i] }, func(i int) overlap.Rest {
				steps = append(steps, fmt.Sprint("send", i))
				return func(func()) { steps = append(steps, fmt.Sprint("wait", i)) }
			})

			assert.Equal(t, test.want, strings.Join(steps, " "))
		})
	}
}

func unlimited(int) int { return math.MaxInt }

// Calls 1 and 2 need a second round, and call 3 has nothing to wait for.
func TestRunOverlapsFurtherRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // fails if a coroutine remains
		var steps []string

		overlap.Run(5, unlimited, func(i int) overlap.Rest {
			if i == 3 {
				return nil
			}
			return func(yield func()) {
				if i == 1 || i == 2 {
					steps = append(steps, fmt.Sprint("resend", i))
					overlap.LetOthersSend(&overlap.Context{Context: t.Context(), Yield: yield})
				}
				steps = append(steps, fmt.Sprint("done", i))
			}
		})

		assert.Equal(t, "done0 resend1 resend2 done4 done1 done2", strings.Join(steps, " "))
	})
}

func TestRunFinishesTheStartedCallsBeforeItPassesOnAPanic(t *testing.T) {
	var finished []int
	send := func(i int) overlap.Rest {
		return func(yield func()) {
			if i == 2 {
				panic("call 2")
			}
			yield()
			yield()
			finished = append(finished, i)
		}
	}

	assert.PanicsWithValue(t, "call 2", func() { overlap.Run(4, unlimited, send) })

	assert.ElementsMatch(t, []int{0, 1, 3}, finished)
}

var errRest = errors.New("the result of the rest")

func rest(context.Context) error { return errRest }

func TestOrdinaryCallNeitherYieldsNorDetaches(t *testing.T) {
	overlap.LetOthersSend(t.Context())

	assert.ErrorIs(t, overlap.RunOrDetach(t.Context(), rest), errRest)
}

func TestRunOrDetachPassesTheRestOfACoroutineToDetach(t *testing.T) {
	var detached func(context.Context) error
	ctx := &overlap.Context{Context: t.Context(), Detach: func(rest func(context.Context) error) { detached = rest }}

	require.NoError(t, overlap.RunOrDetach(ctx, rest))

	require.NotNil(t, detached)
	assert.ErrorIs(t, detached(t.Context()), errRest)
}
