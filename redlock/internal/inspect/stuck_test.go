package inspect_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/redlock/internal/inspect"
)

func TestNoteAsksForACheckAfterFiveSecondsAndThenOnceAMinute(t *testing.T) {
	var w inspect.StuckWatch
	var checks []time.Duration

	for now := time.Duration(0); now < 3*time.Minute; now += time.Second {
		if _, due := w.Note("lock", now, 0); due {
			checks = append(checks, now)
		}
	}

	assert.Equal(t, []time.Duration{5 * time.Second, 65 * time.Second, 125 * time.Second}, checks)
}

func TestNoteCountsTheCallersWaitForEachLock(t *testing.T) {
	var w inspect.StuckWatch

	for _, name := range []string{"a", "b"} {
		_, due := w.Note(name, time.Hour, inspect.FirstStuckCheck)
		assert.True(t, due, name)
	}
}

// A lock that the watch has dropped starts its five seconds again, so no check is due.
func TestNoteTracksABoundedNumberOfLocks(t *testing.T) {
	const bound = 1024
	var w inspect.StuckWatch
	for i := range 2 * bound {
		w.Note(fmt.Sprint(i), 0, 0)
	}

	tracked := 0
	for i := range 2 * bound {
		if _, due := w.Note(fmt.Sprint(i), time.Hour, 0); due {
			tracked++
		}
	}

	assert.Positive(t, tracked)
	assert.LessOrEqual(t, tracked, bound)
}

func TestSeenForDropsAHolderOnlyIfACompleteCheckMissesIt(t *testing.T) {
	type ages = map[string]time.Duration
	var w inspect.StuckWatch
	l, _ := w.Note("lock", 0, 0)
	w.SeenFor(l, []string{"a"}, true, time.Minute)

	w.SeenFor(l, nil, false, 2*time.Minute)
	assert.Equal(t, ages{"a": 2 * time.Minute, "b": 0}, w.SeenFor(l, []string{"a", "b"}, true, 3*time.Minute))

	w.SeenFor(l, []string{"b"}, true, 4*time.Minute)
	assert.Equal(t, ages{"a": 0, "b": 2 * time.Minute}, w.SeenFor(l, []string{"a", "b"}, true, 5*time.Minute))
}
