package gate

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/clock"
)

const never = clock.Forever

// lineOf returns a line of waiters with these halfway times. Each waiter's rounds field is its index.
func lineOf(halfways ...time.Duration) (l *line, waiters []*waiter) {
	l = new(line)
	for i, halfway := range halfways {
		waiters = append(waiters, &waiter{rounds: i, halfway: halfway, due: halfway})
		l.add(waiters[i])
	}
	return l, waiters
}

func TestNextOrdersTheWaiters(t *testing.T) {
	const now = 10
	tests := map[string]struct {
		halfways []time.Duration
		want     []int
	}{
		"equal callers by arrival":            {halfways: []time.Duration{never, never, never, never}, want: []int{0, 1, 2, 3}},
		"every fourth by arrival":             {halfways: []time.Duration{never, never, 50, 40, 30, 20}, want: []int{0, 5, 4, 3, 1, 2}},
		"late callers last, the newest first": {halfways: []time.Duration{8, 9, now, 11, never}, want: []int{3, 4, 2, 1, 0}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			l, _ := lineOf(test.halfways...)

			var got []int
			for l.len() > 0 {
				got = append(got, l.next(now).rounds)
			}

			assert.Equal(t, test.want, got)
		})
	}
}

func TestRemoveKeepsNothingOfAWaiter(t *testing.T) {
	l, waiters := lineOf(1, 30, 20, 40)
	l.next(10) // makes the first waiter late, and admits the second

	for _, i := range []int{3, 0, 2} {
		l.remove(waiters[i])
	}

	assert.Empty(t, slices.Collect(l.all()))
	assert.Nil(t, l.byUrgency)
}
