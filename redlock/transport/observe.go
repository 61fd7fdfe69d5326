package transport

import (
	"sync/atomic"
	"time"
)

// Observe returns a master that works like m. It calls sent when m takes a call, and replied before the receiver gets the reply.
func Observe(m Master, sent, replied func(call *Call)) Master {
	return &observed{Master: m, sent: sent, replied: replied}
}

type observed struct {
	Master
	sent, replied func(call *Call)
	last          atomic.Pointer[observedQueue] // a cache, because most masters have only one queue
}

func (o *observed) Serve(q Queue) {
	observing := o.last.Load()
	if observing == nil || observing.Queue != q {
		observing = &observedQueue{Queue: q, observed: o}
		o.last.Store(observing)
	}
	o.Master.Serve(observing)
}

type observedQueue struct {
	Queue
	*observed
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
