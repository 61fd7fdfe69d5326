package gap_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock/internal/gap"
	"github.com/quorumlock/quorumlock/redlock/internal/handover"
	"github.com/quorumlock/quorumlock/redlock/internal/link"
)

// Virtual time starts at midnight, when a long and a short period begin. The first long gap therefore
// lasts from 450 to 750 ms, and a short period ends every 100 ms.

const ms = time.Millisecond

var lock = handover.Target{Name: "lock", Timeout: time.Second}

// A fixture is a schedule with one master. All its times are measured from the start of the test.
type fixture struct {
	*gap.Schedule
	link      *link.Link
	start     clock.Reading
	roundTrip time.Duration
	handovers chan time.Duration // when the master was asked to hand a lock over
}

// run runs a test in virtual time.
func run(t *testing.T, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		c := clock.Runtime()
		f := &fixture{start: c.Now(), handovers: make(chan time.Duration, 10)}
		master := fake.New(1, new(sync.Mutex), time.Now)
		record := func(r *transport.Request) transport.Reply {
			if r.Op == transport.OpLeave && r.Wake {
				f.handovers <- f.link.Since(f.start)
			}
			return master.Run(r)
		}
		route := func(time.Duration) fake.Trip { return fake.Trip{Back: f.roundTrip} }
		f.link = link.New([]transport.Master{&fake.Link{Master: master, Run: record, Route: route, Clock: c}}, c)
		defer f.link.Close(time.Minute)
		f.Schedule = gap.NewSchedule(f.link, handover.NewWatcher(f.link))
		test(t, f)
	})
}

// sleepUntil lets time pass, and waits for the background work that is then due.
func (f *fixture) sleepUntil(at time.Duration) {
	synctest.Sleep(at - f.link.Since(f.start))
}

// turn sleeps until the release, and returns the turn of an exclusive holder that got the lock at once.
func (f *fixture) turn(granted, released time.Duration) gap.Turn {
	f.sleepUntil(released)
	granted += f.start.Boot
	return gap.Turn{Asked: granted, Granted: granted, Released: f.link.Clock.Now(), Exclusive: true}
}

// leftAt sleeps until the given time, and returns how long a caller of the lock must then wait.
func (f *fixture) leftAt(at time.Duration) time.Duration {
	f.sleepUntil(at)
	left, _ := f.Left("lock", f.link.Clock.Now())
	return left
}

func (f *fixture) owesHandover() bool {
	_, owes := f.Left("lock", f.link.Clock.Now())
	return owes
}

func TestDueDependsOnWhenTheLockWasHeld(t *testing.T) {
	tests := map[string]struct {
		granted, released           time.Duration
		alone, besideAnotherLibrary time.Duration
	}{
		"within a short period":            {110 * ms, 190 * ms, 0, 0},
		"across the end of a short period": {190 * ms, 210 * ms, gap.Short, gap.Short},
		"just before a long gap":           {410 * ms, 449 * ms, 0, 0},
		"into a long gap":                  {410 * ms, 451 * ms, 0, gap.Long},
		"across a whole long gap":          {410 * ms, 760 * ms, gap.Short, gap.Long},
		"just after a long gap":            {751 * ms, 760 * ms, 0, 0},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, f *fixture) {
				f.ExpectOtherLibrary("contested")

				turn := f.turn(test.granted, test.released)

				assert.Equal(t, test.alone, f.Due("lock", turn))
				assert.Equal(t, test.besideAnotherLibrary, f.Due("contested", turn), "beside another library")
			})
		})
	}
}

func TestDueLeavesNoLongGapForSlotsAndReaders(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.ExpectOtherLibrary("lock")
		turn := f.turn(460*ms, 470*ms)
		turn.Exclusive = false

		assert.Zero(t, f.Due("lock", turn))
		assert.Zero(t, f.leftAt(470*ms))
	})
}

// Otherwise a short period could end between two holders, and neither would leave the gap.
func TestDueCountsTheAttemptAndTheHandoverBeforeIt(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.roundTrip = 10 * ms
		f.link.Post(&transport.Request{Op: transport.OpLeave, Name: "lock", Timeout: time.Second})
		turn := f.turn(120*ms, 130*ms)
		assert.Zero(t, f.Due("lock", turn))

		turn.Asked -= 15 * ms // at 105 ms, so the handover began at 95 ms

		assert.Equal(t, gap.Short, f.Due("lock", turn))
		assert.Equal(t, gap.Short+2*f.roundTrip, f.Linger())
	})
}

func TestLongGapsFollowTheMastersTime(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.link.Masters.SetTime(0, time.Now().Add(500*ms))
		f.ExpectOtherLibrary("lock")

		assert.Equal(t, gap.Long, f.Due("lock", f.turn(10*ms, 20*ms)))
		assert.Equal(t, 230*ms, f.leftAt(20*ms))
	})
}

func TestCallersWaitOutLongGapsFromTheFirstReleaseForFiveMinutes(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		const period = 750 * ms
		f.ExpectOtherLibrary("lock")
		assert.Zero(t, f.leftAt(500*ms), "before the client has had the lock")

		f.Due("lock", f.turn(510*ms, 520*ms))

		assert.Zero(t, f.leftAt(period+449*ms), "between two gaps")
		assert.Equal(t, gap.Long, f.leftAt(period+450*ms), "at the start of a gap")
		assert.Equal(t, 250*ms, f.leftAt(5*time.Minute-250*ms), "during the last gap")
		f.ExpectOtherLibrary("another lock")
		assert.Zero(t, f.leftAt(5*time.Minute+500*ms), "after five minutes")
	})
}

func TestBeginHoldsCallersBackAndThenHandsTheLockOver(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.Begin(lock, gap.Long)

		assert.Equal(t, 200*ms, f.leftAt(100*ms))
		assert.True(t, f.owesHandover())
		assert.Zero(t, f.leftAt(gap.Long))
		assert.False(t, f.owesHandover())
		assert.Equal(t, gap.Long, <-f.handovers)
	})
}

func TestBeginSupersedesAGapThatEndsEarlier(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.Begin(lock, gap.Short)
		f.Begin(lock, gap.Long)

		assert.Equal(t, 200*ms, f.leftAt(100*ms))
		assert.Equal(t, gap.Long, <-f.handovers, "the first handover")
	})
}

func TestCloseEndsAGapWithItsHandover(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.Begin(lock, gap.Long)
		f.sleepUntil(100 * ms)

		f.link.Close(time.Minute)

		assert.Len(t, f.handovers, 1)
		assert.Equal(t, 100*ms, <-f.handovers)
	})
}

func TestFullScheduleTakesANewLockOnlyInPlaceOfOldOnes(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		const limit = 1024
		for i := range limit {
			f.ExpectOtherLibrary(fmt.Sprint("lock ", i))
		}

		f.ExpectOtherLibrary("new")
		turn := f.turn(460*ms, 470*ms)
		assert.Equal(t, gap.Long, f.Due(fmt.Sprint("lock ", limit-1), turn))
		assert.Zero(t, f.Due("new", turn), "while the other locks are recent")

		turn = f.turn(3*time.Minute+460*ms, 3*time.Minute+470*ms)
		f.ExpectOtherLibrary("new")
		assert.Equal(t, gap.Long, f.Due("new", turn), "three minutes later")
	})
}

func TestIsOtherLibraryValueExcludesEveryValueOfOurs(t *testing.T) {
	holder := strings.Repeat("a", 40) + " host:1"
	reservation := transport.ReservedPrefix + transport.ReservingTicket(1, time.Second, "channel")
	for _, value := range []string{"", holder, holder + transport.KeptSuffix, transport.SharedHolder, reservation} {
		assert.False(t, gap.IsOtherLibraryValue(value), "value %q", value)
	}
	assert.True(t, gap.IsOtherLibraryValue("3q2+7wAAAAAAAAAAAAAAAA=="), "a value of redsync")
}
