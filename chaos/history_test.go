package chaos

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestHistoryIsOrderedByTime(t *testing.T) {
	now := time.Second
	r := NewRecorder(func() time.Duration { return now }, nil)

	// An event without a time gets the current time.
	r.Record(Event{Kind: Asked, Actor: "2"})
	now = 3 * time.Second
	r.Record(Event{Kind: Acquired, Actor: "2"})
	r.Record(Event{Kind: Left, Actor: "1", At: 2 * time.Second}) // reported late
	r.Record(Event{Kind: Said})                                  // also at 3 s, so it stays after Acquired

	var kinds []Kind
	for _, e := range r.History() {
		kinds = append(kinds, e.Kind)
	}
	assert.Equal(t, []Kind{Asked, Left, Acquired, Said}, kinds)
}

// Guards omits GuardMark because only one scenario tests it.
func TestGuardMarkIsAvailableOnlyByName(t *testing.T) {
	guard, err := GuardByName("mark")

	require.NoError(t, err)
	assert.Equal(t, GuardMark, guard)
	assert.NotContains(t, Guards(), GuardMark)
}

func TestScenarioGuardsListsThoseWithAnExpectedOutcome(t *testing.T) {
	s := Scenario{Expect: map[string]Expectation{
		"single":  {NoGuard: Breaks, GuardMark: Holds},
		"no-lock": Everywhere(Holds),
	}}

	assert.Equal(t, []Guard{NoGuard, GuardMark}, s.Guards("single"))
	assert.Equal(t, Guards(), s.Guards("no-lock"))
	assert.Empty(t, s.Guards("setnx"), "a scheme without any expected outcome")
}

func TestDescribeKeepsEachKindOfCorruptionApart(t *testing.T) {
	const (
		lost  = "LOST UPDATE (overwrites a value it never read)"
		stale = "STALE WRITE (the resource has seen a larger token)"
	)

	assert.Equal(t, "writes 1", Event{Kind: Wrote, Value: 1}.Describe())
	assert.Equal(t, "writes 1: "+lost, Event{Kind: Wrote, Value: 1, Lost: true}.Describe())
	assert.Equal(t, "writes 1: "+stale, Event{Kind: Wrote, Value: 1, Stale: true}.Describe())
	assert.Equal(t, "writes 1: "+lost+"; "+stale, Event{Kind: Wrote, Value: 1, Lost: true, Stale: true}.Describe())
}
