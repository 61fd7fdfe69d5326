package clock

import (
	"container/list"
	"context"
	"fmt"
	"math"
	"sync"
	"time"
)

// Skewed is a deliberately inaccurate clock for tests. It follows a base clock with an adjustable
// rate and wall clock offset. Adjustments are immediately visible to Now and also apply to pending
// waits. Those waits are still driven by the base clock, so with a [Virtual] base, a wait that
// [Skewed.Step] makes due does not complete until the base next advances.
//
// A Skewed is safe for concurrent use. Use [NewSkewed] to create one.
type Skewed struct {
	base Clock

	// mu guards mapping and waits.
	mu sync.Mutex

	// mapping converts base time to skewed time.
	mapping mapping

	// waits holds a *skewedTimer for each pending wait, in creation order.
	waits *list.List
}

// NewSkewed returns a clock that agrees with base until it is adjusted. Its AfterFunc runs
// callbacks on whichever goroutine base.AfterFunc would. The returned clock holds its mutex while
// calling base.Now and base.AfterFunc, so those methods must not call back into it.
func NewSkewed(base Clock) *Skewed {
	now := base.Now()
	return &Skewed{base: base, mapping: mapping{base: now, skewed: now, rate: 1}, waits: list.New()}
}

// Step steps the wall clock by d, which may be negative. Boot is unaffected.
func (s *Skewed) Step(d time.Duration) {
	s.change(func(m *mapping) { m.skewed.Wall = m.skewed.Wall.Add(d) })
}

// SetRate changes the rate of both clocks without making the time jump. At rate 0.8, the clock runs
// 20% slow and Sleep(1s) takes 1.25 s. The rate must be positive and finite.
func (s *Skewed) SetRate(rate float64) error {
	if !(rate > 0) || math.IsInf(rate, 0) { // the negation also rejects NaN
		return fmt.Errorf("a clock cannot run at rate %v: it must be positive and finite", rate)
	}
	s.change(func(m *mapping) { m.rate = rate })
	return nil
}

// Freeze stops the wall clock at the given time. Boot keeps running, so waits still complete. A
// frozen clock can still be moved with [Skewed.Step].
func (s *Skewed) Freeze(at time.Time) {
	s.change(func(m *mapping) { m.skewed.Wall, m.frozen = at.Round(0), true })
}

// Thaw restarts a frozen wall clock from its current reading.
func (s *Skewed) Thaw() {
	s.change(func(m *mapping) { m.frozen = false })
}

// Now implements [Clock].
func (s *Skewed) Now() Reading {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.now()
}

// Sleep implements [Clock].
func (s *Skewed) Sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 || d == Forever {
		return s.base.Sleep(ctx, d)
	}
	// Sleep on the base clock, so that a simulation can wait without blocking a goroutine.
	sleeping, wake := context.WithCancel(ctx)
	defer wake()
	stop := s.AfterFunc(d, wake)
	s.base.Sleep(sleeping, Forever)
	if stop() {
		return ctx.Err()
	}
	return nil
}

// AfterFunc implements [Clock].
func (s *Skewed) AfterFunc(d time.Duration, f func()) (stop func() bool) {
	if d <= 0 {
		return s.base.AfterFunc(d, f)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	t := &skewedTimer{start: s.now(), d: d, f: f, minWait: 1}
	t.element = s.waits.PushBack(t)
	s.start(t, d)
	return func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		if t.done {
			return false
		}
		t.stop()
		s.remove(t)
		return true
	}
}

// A skewedTimer is a pending AfterFunc call. Its mutable fields are guarded by Skewed.mu.
type skewedTimer struct {
	// The timer is due d after start, as measured on the skewed clock.
	start Reading

	d time.Duration

	f func()

	// element is the timer's entry in Skewed.waits.
	element *list.Element

	// left is the time that remained when the base timer was last started.
	left time.Duration

	// minWait is the minimum duration of the base timer. It starts at 1 ns. To prevent a busy loop,
	// it doubles, up to checkInterval, whenever left fails to decrease.
	minWait time.Duration

	// stop stops the base timer.
	stop func() bool

	// done is set once the timer has fired or been stopped.
	done bool
}

// now reads the skewed clock. s.mu must be held.
func (s *Skewed) now() Reading { return s.mapping.at(s.base.Now()) }

// left returns the time until t is due on either clock. A frozen wall clock counts only if it has
// already reached the due time.
func (s *Skewed) left(t *skewedTimer) time.Duration {
	now := s.now()
	left := t.d - now.Since(t.start)
	if left > 0 && s.mapping.frozen {
		return t.d - (now.Boot - t.start.Boot)
	}
	return left
}

// start sets a timer on the base clock to fire when t is due. It does so even if t is already due,
// so that the base clock runs all callbacks in order.
func (s *Skewed) start(t *skewedTimer, left time.Duration) {
	t.left = left
	t.stop = s.base.AfterFunc(max(s.mapping.baseDuration(left), t.minWait), func() { s.fire(t) })
}

func (s *Skewed) remove(t *skewedTimer) {
	t.done = true
	s.waits.Remove(t.element)
}

// fire is the base timer's callback. It runs t.f if t is due.
func (s *Skewed) fire(t *skewedTimer) {
	if s.removeIfDue(t) {
		t.f()
	}
}

// removeIfDue reports whether t is due and, if so, removes it. If the base timer fired early, for
// example because the base's wall clock was stepped, removeIfDue restarts it.
func (s *Skewed) removeIfDue(t *skewedTimer) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t.done {
		return false
	}
	left := s.left(t)
	if left <= 0 {
		s.remove(t)
		return true
	}
	// If the base's wall clock is frozen, left may never decrease. Back off to avoid a busy loop.
	if left < t.left {
		t.minWait = 1
	} else {
		t.minWait = min(2*t.minWait, checkInterval)
	}
	s.start(t, left)
	return false
}

// change rebases the mapping on the current time, so that the clock does not jump, then applies
// edit and reschedules all pending waits.
func (s *Skewed) change(edit func(*mapping)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	base := s.base.Now()
	s.mapping.base, s.mapping.skewed = base, s.mapping.at(base)
	edit(&s.mapping)
	for e := s.waits.Front(); e != nil; e = e.Next() {
		// If stop fails, the timer has already fired and removeIfDue will see the new mapping.
		if t := e.Value.(*skewedTimer); t.stop() {
			t.minWait = 1
			s.start(t, s.left(t))
		}
	}
}

// realTime implements inRealTime. It returns false unless the base clock waits in real time.
func (s *Skewed) realTime(d time.Duration) (time.Duration, bool) {
	base, ok := s.base.(inRealTime)
	if !ok {
		return 0, false
	}
	s.mu.Lock()
	d = s.mapping.baseDuration(d)
	s.mu.Unlock()
	return base.realTime(d)
}

// A mapping converts base clock readings to skewed clock readings.
type mapping struct {
	// base is the base clock's reading when the mapping took effect.
	base Reading

	// skewed is the same moment on the skewed clock.
	skewed Reading

	// rate is the number of skewed seconds per base second.
	rate float64

	// frozen is set while the wall clock is stopped.
	frozen bool
}

// at returns the skewed reading that corresponds to base.
func (m *mapping) at(base Reading) Reading {
	now := Reading{
		Wall: m.skewed.Wall,
		Boot: saturatingAdd(m.skewed.Boot, scale(base.Boot-m.base.Boot, m.rate)),
	}
	if !m.frozen {
		now.Wall = now.Wall.Add(scale(base.Wall.Sub(m.base.Wall), m.rate))
	}
	return now
}

// baseDuration converts d from skewed time to base time, rounding up.
func (m *mapping) baseDuration(d time.Duration) time.Duration {
	if m.rate == 1 {
		return d
	}
	return duration(math.Ceil(float64(d) / m.rate))
}

// scale returns d multiplied by rate, rounded down.
func scale(d time.Duration, rate float64) time.Duration {
	if rate == 1 {
		return d
	}
	return duration(math.Floor(float64(d) * rate))
}

// duration converts ns nanoseconds to a Duration, saturating on overflow.
func duration(ns float64) time.Duration {
	switch {
	case ns >= math.MaxInt64:
		return math.MaxInt64
	case ns <= math.MinInt64:
		return math.MinInt64
	}
	return time.Duration(ns)
}
