package gate

import (
	"cmp"
	"container/heap"
	"container/list"
	"iter"
	"time"

	"github.com/quorumlock/quorumlock/clock"
)

// A line orders the callers that wait for a permit.
//
// If calls arrive faster than they finish, plain order of arrival gives each permit to a caller that is about
// to time out, and no work gets done. So a caller that has used half of its time becomes late, and goes only
// if no other waits. A caller without a deadline never does.
//
// Among the others, the most urgent goes first, such as a holder that needs a second lock, or a request with a
// short deadline. But every fourth permit goes by order of arrival, so that no caller is starved.
type line struct {
	// byArrival and byUrgency both hold the waiters that are not known to be late.
	byArrival list.List
	byUrgency byDue

	// late holds the other waiters. The last has become late most recently, and so goes first.
	late list.List

	// arrivals counts the waiters so far, and served those that have had a permit before they became late.
	arrivals, served uint64
}

// A waiter is a [Caller] in the line.
type waiter struct {
	rounds int

	// halfway is the boot time at which the waiter becomes late. due is the one by which it should have a permit.
	halfway, due time.Duration

	// arrival breaks ties between due times.
	arrival uint64

	// element is the waiter's place in one of the two lists, and index is its place in the heap, or -1 if
	// it is late.
	element *list.Element
	index   int

	// admitted is set before signal, when the waiter gets a permit.
	admitted bool
	signal   *clock.Signal
}

func newWaiter(c Caller, on clock.Clock) *waiter {
	now := on.Now().Boot
	halfOf := func(d time.Duration) time.Duration {
		if d == clock.Forever {
			return d
		}
		return now + d/2
	}
	w := &waiter{rounds: c.Rounds, halfway: halfOf(c.TimeLeft), due: now, signal: clock.NewSignal(on)}
	if !c.Urgent {
		w.due = min(w.halfway, halfOf(c.MaxWait))
	}
	return w
}

func (l *line) len() int { return l.byArrival.Len() + l.late.Len() }

func (l *line) add(w *waiter) {
	l.arrivals++
	w.arrival, w.element = l.arrivals, l.byArrival.PushBack(w)
	heap.Push(&l.byUrgency, w)
}

func (l *line) remove(w *waiter) {
	if w.index < 0 {
		l.late.Remove(w.element)
		return
	}
	l.byArrival.Remove(w.element)
	heap.Remove(&l.byUrgency, w.index)
	if len(l.byUrgency) == 0 {
		l.byUrgency = nil // a burst must not keep its memory
	}
}

// next removes and returns the waiter that gets the next permit. The line must not be empty.
func (l *line) next(now time.Duration) *waiter {
	for l.byArrival.Len() > 0 {
		w := l.byArrival.Front().Value.(*waiter)
		if l.served%4 != 0 {
			w = l.byUrgency[0]
		}
		l.remove(w)
		if now < w.halfway {
			l.served++
			return w
		}
		w.element = l.late.PushBack(w)
	}
	return l.late.Remove(l.late.Back()).(*waiter)
}

// all returns the waiters in no particular order.
func (l *line) all() iter.Seq[*waiter] {
	return func(yield func(*waiter) bool) {
		for _, first := range []*list.Element{l.byArrival.Front(), l.late.Front()} {
			for e := first; e != nil; e = e.Next() {
				if !yield(e.Value.(*waiter)) {
					return
				}
			}
		}
	}
}

// byDue implements [heap.Interface].
type byDue []*waiter

func (h byDue) Len() int { return len(h) }

func (h byDue) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(h[i].due, h[j].due), cmp.Compare(h[i].arrival, h[j].arrival)) < 0
}

func (h byDue) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *byDue) Push(w any) {
	w.(*waiter).index = len(*h)
	*h = append(*h, w.(*waiter))
}

func (h *byDue) Pop() any {
	last := len(*h) - 1
	w := (*h)[last]
	(*h)[last], *h, w.index = nil, (*h)[:last], -1
	return w
}
