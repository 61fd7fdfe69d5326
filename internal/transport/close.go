package transport

import (
	"context"
	"time"
)

// closeTimeout is how long Close waits for workers to exit. Idle workers exit immediately, and
// Close must not be held up for long by a stalled master.
const closeTimeout = 50 * time.Millisecond

// Close makes each [Redis] worker return its connection to the pool and exit as soon as its queue
// is empty. It waits up to 50 ms for the workers to exit. Requests sent after Close are still
// carried out.
func (m *Masters) Close() {
	var workers []<-chan struct{}
	for i := range m.queues {
		for _, q := range append(m.routers[i].all(), &m.queues[i]) {
			for lane := range q.lanes {
				if stopped := closeMaster(q.lanes[lane].master); stopped != nil {
					workers = append(workers, stopped)
				}
			}
		}
	}
	if len(workers) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	for _, stopped := range workers {
		select {
		case <-stopped:
		case <-ctx.Done():
		}
	}
}

// closeMaster tells m's worker to exit as soon as it is idle. It returns a channel that is closed
// when the worker exits, or nil if there is no worker.
func closeMaster(m Master) (stopped <-chan struct{}) {
	r, ok := m.(*Redis)
	if !ok {
		return nil
	}
	r.closeOnce.Do(func() { close(r.closed) })
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stopped
}
