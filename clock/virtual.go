package clock

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"
)

// Virtual is a fake clock for tests. It stands still until moved by [Virtual.Advance] or
// [Virtual.StepWall].
//
// Both methods synchronously run the AfterFunc callbacks that fall due, including any added along
// the way, ordered by due time and then by creation. All due callbacks have therefore finished when
// the method returns. A callback must not wait for a later time unless another goroutine moves the
// clock. As an exception, a callback with a non-positive duration runs in its own goroutine.
//
// Sleeping goroutines are woken in the same order, but the clock does not wait for them to run.
//
// A Virtual is safe for concurrent use, though only one goroutine should move it. Use [NewVirtual]
// to create one.
type Virtual struct {
	// mu guards all other fields.
	mu sync.Mutex

	now Reading

	// timers holds the pending timers in byDue order.
	timers []*virtualTimer

	// created is the total number of timers added so far.
	created uint64

	// sleeping counts the goroutines in Sleep.
	sleeping int
}

// A virtualTimer is a pending AfterFunc or Sleep call. It runs f once d has elapsed since start.
type virtualTimer struct {
	start Reading
	d     time.Duration

	// due is the Boot time at which the timer fires, barring further wall clock steps.
	due time.Duration

	// order is the timer's sequence number, which breaks ties between equal due times.
	order uint64

	f func()
}

// NewVirtual returns a clock that starts at the given wall time, with Boot at zero.
func NewVirtual(wall time.Time) *Virtual {
	return &Virtual{now: Reading{Wall: wall.Round(0)}}
}

// Advance moves both clocks forward by d, as a suspend would. It does nothing if d is negative.
func (v *Virtual) Advance(d time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.moveTo(saturatingAdd(v.now.Boot, d))
}

// StepWall steps the wall clock by d, which may be negative. Boot is unaffected.
func (v *Virtual) StepWall(d time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.now.Wall = v.now.Wall.Add(d)
	for _, t := range v.timers {
		t.due = v.due(t)
	}
	slices.SortFunc(v.timers, byDue)
	v.moveTo(v.now.Boot)
}

// Waiters returns the number of goroutines in Sleep, so that a test can wait for them before moving
// the clock. A goroutine woken by Advance is no longer counted once Advance returns. However, one
// that is sleeping on a [Skewed], or whose context is done, is counted until it runs again.
func (v *Virtual) Waiters() int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.sleeping
}

// Now implements [Clock].
func (v *Virtual) Now() Reading {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.now
}

// Sleep implements [Clock].
func (v *Virtual) Sleep(ctx context.Context, d time.Duration) error {
	if err := ctx.Err(); err != nil || d <= 0 {
		return err
	}
	done := make(chan struct{})
	v.mu.Lock()
	v.sleeping++
	t := v.add(d, func() {
		v.mu.Lock()
		v.sleeping--
		v.mu.Unlock()
		close(done)
	})
	v.mu.Unlock()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.remove(t) {
		v.sleeping--
	}
	return ctx.Err()
}

// AfterFunc implements [Clock]. If d is positive, f is called by Advance or StepWall. Otherwise it
// runs immediately in its own goroutine.
func (v *Virtual) AfterFunc(d time.Duration, f func()) (stop func() bool) {
	if d <= 0 {
		go f()
		return func() bool { return false }
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	t := v.add(d, f)
	return func() bool {
		v.mu.Lock()
		defer v.mu.Unlock()
		return v.remove(t)
	}
}

// add inserts a timer that runs f after d, keeping v.timers sorted. v.mu must be held.
func (v *Virtual) add(d time.Duration, f func()) *virtualTimer {
	v.created++
	t := &virtualTimer{start: v.now, d: d, order: v.created, f: f}
	t.due = v.due(t)
	at, _ := slices.BinarySearchFunc(v.timers, t, byDue)
	v.timers = slices.Insert(v.timers, at, t)
	return t
}

// remove removes t and reports whether it was pending.
func (v *Virtual) remove(t *virtualTimer) bool {
	at, pending := slices.BinarySearchFunc(v.timers, t, byDue)
	if pending {
		v.timers = slices.Delete(v.timers, at, at+1)
	}
	return pending
}

// due returns the Boot time at which t falls due on either clock.
func (v *Virtual) due(t *virtualTimer) time.Duration {
	return saturatingAdd(v.now.Boot, t.d-v.now.Since(t.start))
}

// byDue orders timers by due time, then by creation.
func byDue(a, b *virtualTimer) int {
	return cmp.Or(cmp.Compare(a.due, b.due), cmp.Compare(a.order, b.order))
}

// moveTo advances both clocks until Boot reaches boot, running callbacks as they fall due. v.mu
// must be held, and is released while each callback runs.
func (v *Virtual) moveTo(boot time.Duration) {
	for len(v.timers) > 0 && v.timers[0].due <= boot {
		t := v.timers[0]
		v.timers = slices.Delete(v.timers, 0, 1)
		v.setBoot(t.due)
		v.run(t.f)
	}
	v.setBoot(boot)
}

// setBoot advances both clocks until Boot reaches boot. It never moves them backward.
func (v *Virtual) setBoot(boot time.Duration) {
	if boot > v.now.Boot {
		v.now = v.now.Add(boot - v.now.Boot)
	}
}

// run calls f with v.mu released. It reacquires v.mu even if f exits the goroutine, as t.Fatal
// does.
func (v *Virtual) run(f func()) {
	v.mu.Unlock()
	defer v.mu.Lock()
	f()
}
