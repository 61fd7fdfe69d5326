package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/carried"
)

// A timerlessClock counts its readings. Its timers never run, as in a process that has just woken from a pause.
type timerlessClock struct {
	*clock.Virtual
	readings atomic.Int64
}

func (c *timerlessClock) Now() clock.Reading { c.readings.Add(1); return c.Virtual.Now() }

func (c *timerlessClock) AfterFunc(_ time.Duration, f func()) func() bool {
	return c.Virtual.AfterFunc(24*time.Hour, f)
}

func TestLocksAnswerWithoutReadingEachLease(t *testing.T) {
	const rows = 200
	m := newMemoryMasters(1)
	c := &timerlessClock{Virtual: m.clock}
	var names []string
	for i := range rows {
		names = append(names, fmt.Sprint("row:", i))
	}
	ls := takeAll(t, t.Context(), m.client(t, redlock.WithClock(c)), names...)
	for range 4 { // beyond the first lease
		m.clock.Advance(lease / 2)
		must(t, ls.Extend(ls.Context()))
		before := c.readings.Load()
		for _, name := range names {
			ls.Context().Done()
			must(t, ls.Context().Err())
			must(t, ls.Err())
			mustEqual(t, "the rest of the leases", ls.Remaining(), lease)
			mustEqual(t, "the name", ls.Lock(name).Name(), name)
		}
		if perRow := (c.readings.Load() - before) / rows; perRow > 10 {
			t.Fatalf("%d readings of the clock for each of %d rows", perRow, rows)
		}
	}
}

func TestLocksEndWithTheFirstLeaseEvenIfItsTimerIsLate(t *testing.T) {
	for what, pass := range map[string]func(*clock.Virtual, time.Duration){"pause": (*clock.Virtual).Advance, "suspend": (*clock.Virtual).StepWall} {
		for _, order := range []string{"abc", "bca", "cab"} { // of the extensions
			t.Run(what+" "+order, func(t *testing.T) {
				m := newMemoryMasters(1)
				ls := takeAll(t, t.Context(), m.client(t, redlock.WithClock(&timerlessClock{Virtual: m.clock})), "a", "b", "c")
				for _, name := range order {
					m.clock.Advance(time.Second)
					must(t, ls.Lock(string(name)).Extend(t.Context()))
				}
				pass(m.clock, lease-2*time.Second-1)
				must(t, ls.Context().Err())
				mustEqual(t, "the rest of the leases", ls.Remaining(), 1)
				pass(m.clock, 1)
				mustBe(t, ls.Context().Err(), context.Canceled)
				mustEqual(t, "the cause", context.Cause(ls.Context()), ls.Lock(order[:1]).Err())
			})
		}
	}
}

// After a step back, one lease is the first to end on the boot-time clock, and another on the wall clock.
func TestLocksRemainAsLongAsTheFirstLeaseOnEitherClock(t *testing.T) {
	m := newMemoryMasters(1)
	ls := takeAll(t, t.Context(), m.client(t), "a", "b")
	m.clock.Advance(time.Second)
	m.clock.StepWall(-3 * time.Second)
	must(t, ls.Lock("b").Extend(t.Context()))
	mustEqual(t, "the rest by a", ls.Remaining(), lease-time.Second)
	m.clock.StepWall(2 * time.Second)
	mustEqual(t, "the rest by b", ls.Remaining(), lease-2*time.Second)
}

func TestLocksCarryTheirLocksAndThoseOfTheCaller(t *testing.T) {
	_, client := clientInMemory(t)
	outer := take(t, client, "outer")
	ls, err := client.AcquireAll(outer.Context(), []string{"a", "b", "c"}, redlock.WithShared())
	must(t, err)
	for ctx, want := range map[context.Context]int{ls.Context(): 3, ls.Lock("a").Context(): 1, ls.Lock("b").Context(): 2} {
		for i, l := range append([]*redlock.Lock{outer}, ls.Locks()...) {
			_, err := client.Acquire(ctx, l.Name(), redlock.WithMaxWait(0))
			mustEqual(t, fmt.Sprintf("a context with %d locks carries %q", want, l.Name()), errors.Is(err, redlock.ErrInvalid), i <= want)
		}
	}
	for _, l := range ls.Locks() {
		mustEqual(t, "the mark of a reader", ls.Context().Value(carried.SharedToken(l.Token())), true)
	}
	mustEqual(t, "the mark of a writer", takeAll(t, t.Context(), client, "w").Context().Value(carried.SharedToken(outer.Token())), nil)
}
