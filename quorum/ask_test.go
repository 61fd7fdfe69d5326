package quorum_test

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/quorum"
)

// orderedVoters are fake voters that answer one at a time, in a given order.
type orderedVoters struct {
	order        []int  // all voters, in the order in which they answer
	earlyAnswers int    // how many answer before Ask has finished sending its requests
	answersTwice []bool // indexed by voter

	asked     []int
	callbacks []func(string) // indexed by voter
	answered  int
}

// ask records a request. During the last request, it also delivers the early answers.
func (v *orderedVoters) ask(voter int, answer func(string)) {
	v.asked = append(v.asked, voter)
	v.callbacks = append(v.callbacks, answer)
	if len(v.asked) == len(v.order) {
		for range max(v.earlyAnswers, 1) { // the test's loop needs one answer to get started
			v.answerNext()
		}
	}
}

// answerNext lets the next voter answer, if one is left.
func (v *orderedVoters) answerNext() {
	if v.answered == len(v.order) {
		return
	}
	voter := v.order[v.answered]
	v.answered++

	v.callbacks[voter](fmt.Sprint("first of ", voter))
	if v.answersTwice[voter] {
		v.callbacks[voter](fmt.Sprint("second of ", voter))
	}
}

// Voters answer in a random order, and some answer twice. The first answers arrive while Ask is still
// sending its requests, and one more arrives in each iteration of the loop.
func TestAskYieldsEachAnswerOnceInOrderOfArrival(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(0, 80).Draw(t, "voters")
		voters := make([]int, n)
		for i := range voters {
			voters[i] = i
		}
		order := rapid.Permutation(voters).Draw(t, "order of arrival")
		earlyAnswers := rapid.IntRange(0, n).Draw(t, "answers that come while asking")
		answersTwice := rapid.SliceOfN(rapid.Bool(), n, n).Draw(t, "answers twice")
		breakAfter := rapid.IntRange(-1, n).Draw(t, "break after") // below 1, the loop never breaks

		fake := &orderedVoters{order: order, earlyAnswers: earlyAnswers, answersTwice: answersTwice, asked: []int{}}

		var got []int
		for voter, value := range quorum.Ask(context.Background(), n, fake.ask) {
			require.Equal(t, fmt.Sprint("first of ", voter), value)
			got = append(got, voter)
			if len(got) == breakAfter {
				break
			}
			fake.answerNext()
		}

		want := order
		if breakAfter > 0 {
			want = order[:min(breakAfter, n)]
		}
		require.Equal(t, want, got, "voters yielded")
		require.Equal(t, voters, fake.asked, "voters asked")

		// Answers that arrive after the loop must not block.
		for _, answer := range fake.callbacks {
			answer("late")
			answer("late again")
		}
	})
}

func TestAskYieldsConcurrentAnswersOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(1, 70).Draw(t, "voters")
		enough := rapid.IntRange(1, n).Draw(t, "enough")
		var voting sync.WaitGroup

		answerTwice := func(voter int, answer func(int)) {
			for range 2 {
				voting.Go(func() { answer(voter * voter) })
			}
		}

		var seen []int
		for voter, value := range quorum.Ask(context.Background(), n, answerTwice) {
			require.NotContains(t, seen, voter)
			require.Less(t, voter, n)
			require.GreaterOrEqual(t, voter, 0)
			require.Equal(t, voter*voter, value)
			seen = append(seen, voter)
			if len(seen) == enough {
				break
			}
		}

		require.Len(t, seen, enough)
		voting.Wait() // hangs if a late answer blocks
	})
}

// Four of the five voters stay silent, so only the cancellation can end the loop.
func TestAskStopsWhenItsContextIsCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var late []func(int)
		onlyVoter3Answers := func(voter int, answer func(int)) {
			if voter == 3 {
				answer(0)
				return
			}
			late = append(late, answer)
		}

		var got []int
		for voter := range quorum.Ask(ctx, 5, onlyVoter3Answers) {
			got = append(got, voter)
			go func() {
				synctest.Wait() // until the loop waits for the others
				cancel()
			}()
		}

		assert.Equal(t, []int{3}, got)

		for _, answer := range late {
			answer(0) // must not block
		}
	})
}

func TestAskYieldsAnswersThatArrivedBeforeCancellation(t *testing.T) {
	for range 100 { // because select chooses at random between an answer and the cancellation
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		lastVoterCancels := func(voter int, answer func(int)) {
			if voter < 4 {
				answer(0)
			} else {
				cancel()
			}
		}

		var got []int
		for voter := range quorum.Ask(ctx, 5, lastVoterCancels) {
			got = append(got, voter)
		}

		require.Equal(t, []int{0, 1, 2, 3}, got)
	}
}

func TestAskSendsNothingAfterCancelOrWithoutVoters(t *testing.T) {
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	tests := map[string]struct {
		ctx    context.Context
		voters int
	}{
		"canceled context":          {ctx: canceled, voters: 5},
		"no voters":                 {ctx: t.Context(), voters: 0},
		"negative number of voters": {ctx: t.Context(), voters: -1},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			answers := maps.Collect(quorum.Ask(test.ctx, test.voters, failIfAsked(t)))

			assert.Empty(t, answers)
		})
	}
}

func TestAskSendsNothingUntilItsSequenceIsIterated(t *testing.T) {
	quorum.Ask(t.Context(), 5, failIfAsked(t))
}

// failIfAsked returns an ask function that fails the test.
func failIfAsked(t *testing.T) func(int, func(int)) {
	return func(voter int, _ func(int)) { assert.Fail(t, "unexpected request", "voter %d", voter) }
}

// Each voter answers with the number of the round, so answers left over from the first range would show.
func TestAskStartsANewRoundForEachRange(t *testing.T) {
	rounds := 0
	sequence := quorum.Ask(context.Background(), 3, func(voter int, answer func(int)) {
		if voter == 0 {
			rounds++
		}
		answer(rounds)
	})

	for round := 1; round <= 2; round++ {
		var answers []int
		for _, answer := range sequence {
			answers = append(answers, answer)
		}
		assert.Equal(t, []int{round, round, round}, answers)
	}
}

func ExampleAsk() {
	tally := quorum.NewTally(5, 3)
	for voter, yes := range quorum.Ask(context.Background(), 5, func(voter int, answer func(bool)) {
		answer(voter != 1) // a real voter would answer later
	}) {
		tally.Add(voter, yes)
		fmt.Println(voter, yes, tally.Outcome())
		if tally.Decided() {
			break
		}
	}
	// Output:
	// 0 true open
	// 1 false open
	// 2 true open
	// 3 true won
}
