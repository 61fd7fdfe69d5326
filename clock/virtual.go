package clock

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"
)

// Virtual is a clock for tests. It stands still until Advance or StepWall moves it.
//
// Advance and StepWall call the functions of AfterFunc that become due, in order of their time, and
// then of their creation. This includes functions that are added meanwhile. So all due functions
// have returned when the clock has moved. A function must not wait for a later time, unless another
// goroutine moves the clock. AfterFunc with a duration that is not positive starts a goroutine
// instead.
//
// Sleeping goroutines are woken in the same order, but the clock does not wait for them. The
// methods may be called from several goroutines, but only one should move the clock. Create it with
// [NewVirtual].
type Virtual struct {
	// mu guards all other fields.
	mu sync.Mutex

	// now is the time that the clock shows.
	now Reading

	// timers has the pending timers, sorted by byDue.
	timers []*virtualTimer

	// created counts the timers that were ever added.
	created uint64

	// sleeping counts the goroutines in Sleep.
	sleeping int
}

// A virtualTimer is a pending AfterFunc or Sleep, which must run f once d has passed since start.
type virtualTimer struct {
	start Reading
	d     time.Duration

	// due is the time on Boot at which the timer fires, if the wall clock makes no further step.
	due time.Duration

	// order numbers the timers by their creation, and decides between timers that are due together.
	order uint64

	f func()
}

// NewVirtual returns a clock with this wall time, and with Boot 0.
func NewVirtual(wall time.Time) *Virtual {
	return &Virtual{now: Reading{Wall: wall.Round(0)}}
}

// Advance moves both clocks forward by d, as suspend does. A negative d changes nothing.
func (v *Virtual) Advance(d time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.moveTo(sum(v.now.Boot, d))
}

// StepWall moves only the wall clock by d, forward or back.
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

// Waiters returns the number of goroutines in Sleep, so that a test can wait for them before it
// moves the clock. A goroutine that Advance has woken no longer counts when Advance returns. If it
// sleeps on a [Skewed], or if its context ends, it counts until it runs again.
func (v *Virtual) Waiters() int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.sleeping
}

// Now implements Clock.
func (v *Virtual) Now() Reading {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.now
}

// Sleep implements Clock.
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

// AfterFunc implements Clock. Advance or StepWall calls f, unless d is not positive: then f runs at
// once in its own goroutine.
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

// add adds a timer that runs f after d, and keeps the timers sorted. The caller holds mu.
func (v *Virtual) add(d time.Duration, f func()) *virtualTimer {
	v.created++
	t := &virtualTimer{start: v.now, d: d, order: v.created, f: f}
	t.due = v.due(t)
	at, _ := slices.BinarySearchFunc(v.timers, t, byDue)
	v.timers = slices.Insert(v.timers, at, t)
	return t
}

// remove removes t, and reports whether it was pending.
func (v *Virtual) remove(t *virtualTimer) bool {
	at, pending := slices.BinarySearchFunc(v.timers, t, byDue)
	if pending {
		v.timers = slices.Delete(v.timers, at, at+1)
	}
	return pending
}

// due returns the Boot time at which t is due on one of the two clocks.
func (v *Virtual) due(t *virtualTimer) time.Duration {
	return sum(v.now.Boot, t.d-v.now.Since(t.start))
}

// byDue orders timers by the time at which they fire, and then by their creation.
func byDue(a, b *virtualTimer) int {
	return cmp.Or(cmp.Compare(a.due, b.due), cmp.Compare(a.order, b.order))
}

// moveTo moves both clocks forward until Boot is boot, and calls the functions that become due.
func (v *Virtual) moveTo(boot time.Duration) {
	for len(v.timers) > 0 && v.timers[0].due <= boot {
		t := v.timers[0]
		v.timers = slices.Delete(v.timers, 0, 1)
		v.setBoot(t.due)
		v.run(t.f)
	}
	v.setBoot(boot)
}

// setBoot moves both clocks forward until Boot is boot, and never back.
func (v *Virtual) setBoot(boot time.Duration) {
	if boot > v.now.Boot {
		v.now = v.now.Add(boot - v.now.Boot)
	}
}

// run calls f without the mutex. It locks the mutex again even if f ends its goroutine, as a
// failing test does.
func (v *Virtual) run(f func()) {
	v.mu.Unlock()
	defer v.mu.Lock()
	f()
}
