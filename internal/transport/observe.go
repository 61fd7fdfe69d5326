package transport

import (
	"sync/atomic"
	"time"
)

// Observe wraps m so that each call is reported twice: to sent when m takes it from the queue, and
// to replied just before its reply is delivered.
func Observe(m Master, sent, replied func(call *Call)) Master {
	return &observed{Master: m, sent: sent, replied: replied}
}

// observed is the Master returned by [Observe].
type observed struct {
	Master

	// sent and replied are the callbacks passed to Observe.
	sent, replied func(call *Call)

	// last caches the wrapper for the most recently served queue, since most masters have only one.
	last atomic.Pointer[observedQueue]
}

func (o *observed) Serve(q Queue) {
	observing := o.last.Load()
	if observing == nil || observing.Queue != q {
		observing = &observedQueue{Queue: q, observed: o}
		o.last.Store(observing)
	}
	o.Master.Serve(observing)
}

// An observedQueue wraps a Queue to report calls as they are taken and settled.
type observedQueue struct {
	Queue
	*observed

	// batch holds the calls most recently returned by Take.
	batch []Call
}

func (q *observedQueue) Take() (batch []Call, timeout time.Duration) {
	batch, timeout = q.Queue.Take()
	for i := range batch {
		q.sent(&batch[i])
	}
	if batch != nil { // once the queue is empty, another Serve call may already be using q.batch
		q.batch = batch
	}
	return batch, timeout
}

func (q *observedQueue) Settle() {
	for i := range q.batch {
		q.replied(&q.batch[i])
	}
	q.Queue.Settle()
}
