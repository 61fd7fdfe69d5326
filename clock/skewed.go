package clock

import (
	"container/list"
	"context"
	"fmt"
	"math"
	"sync"
	"time"
)

// Skewed is a wrong clock for tests. It shows the time of another clock at another rate, and with
// an offset of the wall clock. Changes take effect at once, and also change pending waits. Its
// methods may be called from several goroutines. Create it with [NewSkewed].
type Skewed struct {
	// base is the clock whose time the Skewed distorts.
	base Clock

	// mu guards mapping and waits.
	mu sync.Mutex

	// mapping converts the time of base to the time that the Skewed shows.
	mapping mapping

	// waits has a *skewedTimer for each pending wait, in order of creation.
	waits *list.List
}

// NewSkewed returns a clock that shows the time of base until it is changed. Its AfterFunc runs a
// function wherever the AfterFunc of base would. The methods Now and AfterFunc of base must not
// call the returned clock, which holds its mutex while it calls them.
func NewSkewed(base Clock) *Skewed {
	now := base.Now()
	return &Skewed{base: base, mapping: mapping{base: now, own: now, rate: 1}, waits: list.New()}
}

// Step moves only the wall clock by d, forward or back.
func (s *Skewed) Step(d time.Duration) {
	s.change(func(l *mapping) { l.own.Wall = l.own.Wall.Add(d) })
}

// SetRate changes the rate of both clocks. At rate 0.8, the clock is slow by 20 %, and Sleep(1s)
// takes 1.25 s. The time does not jump. The rate must be positive and finite.
func (s *Skewed) SetRate(rate float64) error {
	if !(rate > 0) || math.IsInf(rate, 0) {
		return fmt.Errorf("a clock cannot run at rate %v: it must be positive and finite", rate)
	}
	s.change(func(l *mapping) { l.rate = rate })
	return nil
}

// Freeze stops the wall clock at this time. Boot continues, so waits still end. Step can move the
// stopped clock.
func (s *Skewed) Freeze(at time.Time) {
	s.change(func(l *mapping) { l.own.Wall, l.frozen = at.Round(0), true })
}

// Thaw lets a frozen wall clock continue from the time that it shows.
func (s *Skewed) Thaw() {
	s.change(func(l *mapping) { l.frozen = false })
}

// Now implements Clock.
func (s *Skewed) Now() Reading {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.now()
}

// Sleep implements Clock.
func (s *Skewed) Sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 || d == Forever {
		return s.base.Sleep(ctx, d)
	}
	// The base clock sleeps, so that a simulation can do it without blocking a goroutine.
	sleeping, wake := context.WithCancel(ctx)
	defer wake()
	stop := s.AfterFunc(d, wake)
	s.base.Sleep(sleeping, Forever)
	if stop() {
		return ctx.Err()
	}
	return nil
}

// AfterFunc implements Clock.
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

// skewedTimer is a pending AfterFunc. The mutex of the clock guards the fields that change.
type skewedTimer struct {
	// start and d say when the timer is due: d after start, on the skewed clock.
	start Reading

	d time.Duration

	// f is the function to run.
	f func()

	// element is the timer's place in the clock's list of waits.
	element *list.Element

	// left is the time that the wait had left when the timer of the base clock was last started.
	left time.Duration

	// minWait is the shortest wait on the base clock. It grows while left does not fall, which
	// prevents a busy loop.
	minWait time.Duration

	// stop stops the timer of the base clock.
	stop func() bool

	// done is set once the timer has fired or was stopped.
	done bool
}

// now reads the skewed clock. The caller holds mu.
func (s *Skewed) now() Reading { return s.mapping.at(s.base.Now()) }

// left returns the time until t is due on one of the two clocks. A frozen wall clock does not count.
func (s *Skewed) left(t *skewedTimer) time.Duration {
	now := s.now()
	left := t.d - now.Since(t.start)
	if left > 0 && s.mapping.frozen {
		return t.d - (now.Boot - t.start.Boot)
	}
	return left
}

// start starts a timer on the base clock that fires when t has no time left. It does so even if t
// is already due, so that the base clock runs all functions in their order.
func (s *Skewed) start(t *skewedTimer, left time.Duration) {
	t.left = left
	t.stop = s.base.AfterFunc(max(s.mapping.baseDuration(left), t.minWait), func() { s.fire(t) })
}

func (s *Skewed) remove(t *skewedTimer) {
	t.done = true
	s.waits.Remove(t.element)
}

// fire runs the function of t if t is due. The timer of the base clock calls it.
func (s *Skewed) fire(t *skewedTimer) {
	if s.take(t) {
		t.f()
	}
}

// take reports whether t is due, and removes t if so. If t is not due, the timer of the base clock
// has fired early, for example after a step of the base's wall clock. take then starts that timer
// again.
func (s *Skewed) take(t *skewedTimer) bool {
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
	// If the wall clock of the base is frozen, left may never decrease. Longer waits prevent a busy
	// loop.
	if left < t.left {
		t.minWait = 1
	} else {
		t.minWait = min(2*t.minWait, checkInterval)
	}
	s.start(t, left)
	return false
}

// change replaces the mapping without a jump of the time, and restarts the timers of all pending
// waits.
func (s *Skewed) change(edit func(*mapping)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	base := s.base.Now()
	s.mapping.base, s.mapping.own = base, s.mapping.at(base)
	edit(&s.mapping)
	for e := s.waits.Front(); e != nil; e = e.Next() {
		// A timer that cannot be stopped has fired. Then take uses the new mapping.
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

// mapping converts readings of the base clock to readings of the skewed clock.
type mapping struct {
	// base is the time on the base clock at which this mapping started.
	base Reading

	// own is the same moment on the skewed clock.
	own Reading

	// rate is how many seconds pass on the skewed clock in one second of the base clock.
	rate float64

	// frozen is set while the wall clock stands still.
	frozen bool
}

// at returns what the skewed clock shows when the base clock shows base.
func (l *mapping) at(base Reading) Reading {
	now := Reading{
		Wall: l.own.Wall,
		Boot: sum(l.own.Boot, times(base.Boot-l.base.Boot, l.rate)),
	}
	if !l.frozen {
		now.Wall = now.Wall.Add(times(base.Wall.Sub(l.base.Wall), l.rate))
	}
	return now
}

// baseDuration returns the time on the base clock in which d passes on the skewed clock.
func (l *mapping) baseDuration(d time.Duration) time.Duration {
	if l.rate == 1 {
		return d
	}
	return duration(math.Ceil(float64(d) / l.rate))
}

// times returns d multiplied by rate, rounded down.
func times(d time.Duration, rate float64) time.Duration {
	if rate == 1 {
		return d
	}
	return duration(math.Floor(float64(d) * rate))
}

// duration returns ns nanoseconds, or the nearest possible duration.
func duration(ns float64) time.Duration {
	switch {
	case ns >= math.MaxInt64:
		return math.MaxInt64
	case ns <= math.MinInt64:
		return math.MinInt64
	}
	return time.Duration(ns)
}
