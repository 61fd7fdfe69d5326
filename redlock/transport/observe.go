package transport

import (
	"sync/atomic"
	"time"
)

// Observe returns a master that works like m, and reports each call twice. It calls sent when m
// takes the call, and replied just before the receiver gets the reply.
func Observe(m Master, sent, replied func(call *Call)) Master {
	return &observed{Master: m, sent: sent, replied: replied}
}

// An observed is the master that [Observe] returns.
type observed struct {
	Master

	// sent and replied are the arguments of Observe.
	sent, replied func(call *Call)

	// last caches the wrapper of the queue that was served last, because most masters have only one
	// queue.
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

// An observedQueue wraps a queue, and reports the calls that a master takes from it and settles.
type observedQueue struct {
	Queue
	*observed

	// batch has the calls that Take has returned last.
	batch []Call
}

func (q *observedQueue) Take() (batch []Call, timeout time.Duration) {
	batch, timeout = q.Queue.Take()
	for i := range batch {
		q.sent(&batch[i])
	}
	if batch != nil { // if the queue was empty, another call of Serve may already use q.batch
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
