package transport

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/clock"
)

// A shuttle is a master whose one lane the test drives by hand. It is also the clock, which moves by one tick with each reading.
type shuttle struct {
	clock.Clock
	now, tick time.Duration
	queue     *queue
	sent      int
	callAt    time.Duration // when the second caller comes back, or 0
}

// newShuttle returns a master 2 ms away, which has just answered two callers that always came back at once.
func newShuttle() *shuttle {
	s := &shuttle{Clock: clock.NewVirtual(time.Time{}), tick: time.Microsecond}
	s.queue = &NewMasters([]Master{s}, s).queues[0]
	s.queue.lanes = nil
	s.queue.setLanes(s, s)
	for range 2 * minTrips {
		s.call()
		s.call()
		s.carry()
	}
	return s
}

func (*shuttle) Name() string                { return "master" }
func (*shuttle) Serve(Queue)                 {}
func (*shuttle) connected() bool             { return false }
func (*shuttle) fillPool(int, time.Duration) {}

func (s *shuttle) Now() clock.Reading {
	s.now += s.tick
	if s.callAt > 0 && s.now >= s.callAt {
		s.callAt = 0
		s.call()
	}
	return clock.Reading{Boot: s.now}
}

func (s *shuttle) call() {
	s.sent++
	s.queue.add(Call{Request: &Request{Name: fmt.Sprint(s.sent)}, receiver: receiverFunc(func(Reply) {}), deadline: time.Hour}, s.now)
}

// carry takes a batch and answers it. It returns the size of the batch, and how long the lane has waited for calls.
func (s *shuttle) carry() (calls int, waited time.Duration) {
	l, began := &s.queue.lanes[0], s.now+s.tick
	batch, _ := l.Take()
	waited = s.now - began
	if batch != nil {
		s.now += 2 * time.Millisecond
		l.Settle()
	}
	return len(batch), waited
}

func TestTakeWaitsUntilTheCallersOfTheLastBatchAreBack(t *testing.T) {
	s := newShuttle()
	s.call()
	s.callAt = s.now + maxGather/2
	if calls, waited := s.carry(); calls != 2 || waited > maxGather/2 {
		t.Errorf("the batch has %d calls after %v", calls, waited)
	}
}

func TestTakeDoesNotWaitLongForACallerThatStaysAway(t *testing.T) {
	for _, tick := range []time.Duration{time.Microsecond, 0} {
		s := newShuttle()
		s.tick = tick
		s.call()
		if calls, waited := s.carry(); calls != 1 || waited > maxGather {
			t.Errorf("with ticks of %v, the batch has %d calls after %v", tick, calls, waited)
		}
	}
}

func TestTakeDoesNotWaitWithoutACall(t *testing.T) {
	if _, waited := newShuttle().carry(); waited > 0 {
		t.Errorf("the lane has waited for %v", waited)
	}
}

func TestTakeDoesNotWaitIfTheClientHasSeveralMasters(t *testing.T) {
	s := newShuttle()
	s.queue.pacer.masters = 3
	s.call()
	s.call()
	s.carry()
	s.call()
	if _, waited := s.carry(); waited > 0 {
		t.Errorf("the lane has waited for %v", waited)
	}
}

func TestTakeWaitsOnlyForCallersThatHaveLatelyComeBackAtOnce(t *testing.T) {
	for pauses, wantsWait := range map[[3]time.Duration]bool{
		{0, 0, time.Millisecond}:                true,
		{0, time.Millisecond, time.Millisecond}: false,
		{time.Millisecond, time.Millisecond, 0}: true,
	} {
		s := newShuttle()
		for _, pause := range pauses {
			s.now += pause
			s.call()
			s.call()
			s.carry()
		}
		s.call()
		if _, waited := s.carry(); waited > 0 != wantsWait {
			t.Errorf("after pauses of %v, the lane has waited for %v", pauses, waited)
		}
	}
}
