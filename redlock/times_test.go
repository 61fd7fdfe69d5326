package redlock

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// Each row of the table must have the text that this test writes from the code. So the test fails if
// a time changes only in the code or only on the page, and if a row is added or removed.
func TestTableOfTimesAgreesWithTheCode(t *testing.T) {
	lengths := lengthsInCode(t)
	for _, row := range rowsOfTimes(t) {
		name, got := row[1], row[2]
		if want, checked := lengths[name]; !checked {
			t.Errorf("the row %q has no check", name)
		} else if got != want {
			t.Errorf("%s: the table says %q, and the code %q", name, got, want)
		}
		delete(lengths, name)
	}
	for name := range lengths {
		t.Errorf("the table has no row %q", name)
	}
}

// rowsOfTimes returns the rows below the table's header. Cell 1 of a row has the name of the time,
// without the targets of its links, and cell 2 has the length.
func rowsOfTimes(t *testing.T) (rows [][]string) {
	page, err := os.ReadFile("../docs/design/how-it-works.md")
	testenv.NoError(t, err)
	_, table, _ := strings.Cut(string(page), "| time | length | option |\n| --- | --- | --- |\n")
	table, _, _ = strings.Cut(table, "\n\n")
	table = regexp.MustCompile(`\[(.*?)\]\(.*?\)`).ReplaceAllString(table, "$1")
	for line := range strings.Lines(table) {
		rows = append(rows, regexp.MustCompile(` *\| *`).Split(line, -1))
	}
	return rows
}

// lengthsInCode returns the text of each row's length, by the name of the row.
func lengthsInCode(t *testing.T) map[string]string {
	s := settingsWith(t)
	drift := func(ttl time.Duration) time.Duration { return ttl - s.validity(ttl) }
	timeout := func(ttl time.Duration, opts ...Option) time.Duration {
		return settingsWith(t, append(opts, WithTTL(ttl))...).masterTimeout
	}
	const trip, short = 2 * time.Millisecond, 400 * time.Millisecond
	priority, due := timeInScript(t, `PRIORITY_LIFE = (\d+)`), timeInScript(t, `PRIORITY_STALE, PRIORITY_DUE, .* = \d+, (\d+)`)

	return map[string]string{
		"The TTL of a lock": phrase("%v", s.ttl),

		"The allowance for clock drift, by which a lease is shorter than its TTL": phrase(
			"%v %% of the TTL plus %v, so %v of %v", 100*s.driftFactor, drift(0), drift(s.ttl), s.ttl),

		"The time between two automatic extensions": phrase("%v of the TTL", fraction(timeBetweenExtensions(t), s.ttl)),

		"The master timeout: how long one master may take for one request": phrase(
			"%v of the TTL, or %v if the quorum needs all masters, but between %v and %v", fraction(timeout(short), short),
			fraction(timeout(short, WithQuorum(3)), short), timeout(MinTTL), timeout(MaxTTL)),

		"The longest backoff": phrase("%v at first, doubling up to %v", s.retryMin, s.retryMax),

		"A reservation: how long the first waiter has to take the lock": phrase(
			"%v plus %v round trips of the waiter, so %v with round trips of %v",
			minReservation, reservationTrips, minReservation+reservationTrips*trip, trip),

		"The longest time between two polls of a waiter": phrase("%v, unless you raise the longest backoff above that", maxQuiet),

		"How long a waiting writer keeps new readers out after it has died": phrase(
			"up to %v, because a live writer renews its priority for %[1]v every %v", priority, priority-due),

		"How long a reader that cannot join the other readers waits for them to leave before it tries again": phrase(
			"at least %v", timeUntilReaderTriesAgain()),

		"When the client checks whether a lock is stuck": phrase("after %v of waiting, and then every %v", firstStuckCheck, stuckCheckPause),

		"A long gap, in which the lock stays free for another library": phrase(
			"%v in every %v, for %v after a waiter has seen that library", longGap, longPeriod, otherLibraryStay),
	}
}

// settingsWith returns the settings of a client of three masters.
func settingsWith(t *testing.T, opts ...Option) *settings {
	s, err := defaults().apply(opts, true, 3)
	testenv.NoError(t, err)
	return s
}

// timeBetweenExtensions measures the time between the first two automatic extensions of a lock with
// the default TTL, in virtual time.
func timeBetweenExtensions(t *testing.T) (between time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		extended := make(chan time.Time, 2)
		trace := &Trace{Extended: func(string, time.Time) { extended <- time.Now() }}
		masters := []transport.Master{fake.New(1, new(sync.Mutex), time.Now)}
		client, err := NewOver(masters, WithClock(clock.Runtime()), WithTrace(trace))
		testenv.NoError(t, err)
		defer client.Close()
		lock, err := client.Acquire(t.Context(), "lock", WithAutoExtend(time.Minute))
		testenv.NoError(t, err)
		first := <-extended
		between = (<-extended).Sub(first)
		testenv.NoError(t, lock.Release(t.Context()))
	})
	return between
}

// timeUntilReaderTriesAgain returns the shortest wait after which an attempt is due for a reader that
// other readers lock out. It gives up after a minute.
func timeUntilReaderTriesAgain() (waited time.Duration) {
	reader := writerPriority{lockedOut: true}
	for waited < time.Minute && !reader.attemptIsDue(waited, waited) {
		waited += time.Millisecond
	}
	return waited
}

// timeInScript returns the milliseconds that the group of the pattern matches in readers.lua.
func timeInScript(t *testing.T, pattern string) time.Duration {
	script, err := os.ReadFile("transport/scripts/readers.lua")
	testenv.NoError(t, err)
	match := regexp.MustCompile(pattern).FindSubmatch(script)
	if match == nil {
		t.Fatalf("readers.lua has no %s", pattern)
	}
	milliseconds, err := strconv.Atoi(string(match[1]))
	testenv.NoError(t, err)
	return time.Duration(milliseconds) * time.Millisecond
}

// fraction says in words which part of whole the time part is.
func fraction(part, whole time.Duration) string {
	switch part {
	case whole / 2:
		return "half"
	case whole / 3:
		return "a third"
	case whole / 20:
		return "a twentieth"
	}
	return fmt.Sprint(float64(part) / float64(whole))
}

// phrase works like fmt.Sprintf, but writes times as the manual does.
func phrase(format string, args ...any) string {
	for i, arg := range args {
		switch d, isTime := arg.(time.Duration); {
		case !isTime:
		case d == time.Minute:
			args[i] = "minute"
		case d%time.Minute == 0:
			args[i] = fmt.Sprint(d.Minutes(), " minutes")
		case d%time.Second == 0:
			args[i] = fmt.Sprint(d.Seconds(), " s")
		default:
			args[i] = fmt.Sprint(float64(d)/float64(time.Millisecond), " ms")
		}
	}
	return fmt.Sprintf(format, args...)
}
