package transport

import (
	"context"
	"errors"
	"runtime"
	"sync/atomic"
	"time"
)

const (
	// keepTime is how long a worker keeps a connection before returning it to the pool, where
	// go-redis can check and replace it.
	keepTime = time.Second

	// handshakeTimeouts is how long go-redis may keep running past a batch's deadline, as a
	// multiple of the master timeout. A handshake takes several round trips, so if it were aborted
	// along with the batch, the client could never connect to a high-latency master.
	handshakeTimeouts = 4

	// maxAbandoned limits the number of workers left blocked in go-redis after their batches timed
	// out. At the limit, new batches fail immediately. Otherwise a go-redis client without timeouts
	// could leak goroutines indefinitely.
	maxAbandoned = 64

	// maxReconnectPause is the maximum backoff between attempts to connect to a master. It is short
	// because it delays the first acquisition after an outage.
	maxReconnectPause = 100 * time.Millisecond
)

// errBlocked is returned for every request while maxAbandoned workers are blocked in go-redis.
var errBlocked = errors.New("its go-redis client has not returned from earlier calls; check its timeouts and hooks")

// A worker is the goroutine that executes the batches of a [lane]. Calls into go-redis cannot be
// interrupted and may run application code, so when a batch times out, a watchdog abandons the
// worker, fails the batch and takes over as a new worker.
type worker struct {
	// Redis is the master that the worker serves.
	*Redis

	// ctx is the context for the worker's commands. It is canceled when the worker exits or, if the
	// worker was abandoned, when its grace period runs out or [Masters.Close] is called.
	ctx context.Context

	// cancel cancels ctx.
	cancel context.CancelFunc

	// watchdog calls abandon when a batch times out.
	watchdog *time.Timer

	// late is true once the watchdog has abandoned the worker.
	late atomic.Bool

	// queue is the source of the current batch. The watchdog reads this field and the next three,
	// so they must not change while its timer is running.
	queue Queue

	// batch is the slice returned by queue.Take.
	batch []Call

	// timeout is the longest master timeout among those calls.
	timeout time.Duration

	// gracePeriod is how long go-redis may keep running after that timeout.
	gracePeriod time.Duration

	// conn is the connection borrowed from the pool, or nil.
	conn *connection

	// detour is the connection used in place of the client during extendOutsidePool, and nil
	// otherwise.
	detour processor

	// lastServer is the server that most recently answered this worker.
	lastServer Server

	// failures counts consecutive batches that found no usable connection.
	failures int

	// lastAttempt is when the worker took its latest batch.
	lastAttempt time.Time

	// left is the time from lastAttempt to the latest deadline in that batch.
	left time.Duration

	// calls is the worker's private copy of batch, in which it stores replies. Using a copy keeps
	// an abandoned worker from overwriting the replies delivered by the watchdog.
	calls []Call
}

// work runs a new worker on the calling goroutine. It serves q and then any other queue that
// becomes ready, returning once it is both idle and older than keepTime. After [Masters.Close], it
// returns as soon as it is idle. An abandoned worker returns as soon as go-redis does.
func (r *Redis) work(q Queue) {
	w := &worker{Redis: r}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	defer w.cancel()
	defer w.returnConnection()
	// Create the timer stopped; drain sets it for each batch.
	w.watchdog = time.AfterFunc(time.Hour, w.abandon)
	w.watchdog.Stop()
	idle, stop := context.WithTimeout(w.ctx, keepTime)
	defer stop()
	for ; q != nil; q = w.awaitQueue(idle.Done()) {
		if !w.drain(q) {
			r.abandoned.Add(-1)
			return
		}
	}
}

// awaitQueue waits for the next ready queue. It returns nil if the worker should exit.
func (w *worker) awaitQueue(end <-chan struct{}) Queue {
	for {
		if q := w.nextQueue(false); q != nil {
			return q
		}
		select {
		case <-w.wake:
			continue
		case <-end:
		case <-w.closed:
		}
		w.returnConnection() // before the next worker looks for one
		return w.nextQueue(true)
	}
}

// drain executes batches until q is empty. It returns false if the worker was abandoned.
func (w *worker) drain(q Queue) bool {
	for {
		yieldToCallers(len(w.calls))
		w.pauseBeforeReconnect()
		batch, left := q.Take()
		if batch == nil {
			return true
		}
		w.queue, w.batch, w.timeout = q, batch, left
		for i := range batch {
			w.timeout = max(w.timeout, batch[i].Timeout)
		}
		// A [Request.Slow] batch's timeout already allows for a handshake, so it needs a shorter
		// grace period.
		w.gracePeriod = handshakeTimeouts * w.timeout
		if batch[0].Slow {
			w.gracePeriod = w.timeout
		} else {
			w.lastTimeout.Store(int64(w.timeout))
		}
		w.calls = append(w.calls[:0], batch...)
		w.lastAttempt = time.Now()
		w.left = left
		// Allow a full timeout even if the calls have less time left, to avoid abandoning a healthy
		// connection.
		w.watchdog.Reset(w.timeout)
		w.exchange(w.calls)
		if !w.watchdog.Stop() {
			return false
		}
		if noConnection(w.calls[0].Reply.Err) {
			w.failures++
			w.lookForFailover()
		} else {
			w.failures = 0
			w.probed.Store(false)
		}
		copy(batch, w.calls)
		clear(w.calls)
		q.Settle()
	}
}

// yieldToCallers lets the callers of the last batch add their next requests before the worker takes
// another batch. On a busy machine, only a few callers get to run during one yield, so a large batch
// needs several. The time limit is for a process whose other goroutines make each yield slow.
func yieldToCallers(lastBatchSize int) {
	const callsPerYield, limit = 4, time.Millisecond
	if lastBatchSize == 1 {
		return // there is probably only one caller, which yielding would just delay
	}
	if lastBatchSize >= maxBatch {
		return // the next batch is probably full already
	}
	start := time.Now()
	for range max(1, lastBatchSize/callsPerYield) {
		runtime.Gosched()
		if time.Since(start) >= limit {
			return
		}
	}
}

// pauseBeforeReconnect backs off after a connection failure, so that many requests share the next
// attempt. The delay doubles with each failure, up to maxReconnectPause, and is measured from the
// start of the last attempt.
func (w *worker) pauseBeforeReconnect() {
	if w.failures > 0 {
		time.Sleep(min(time.Millisecond<<min(w.failures, 10), maxReconnectPause) - time.Since(w.lastAttempt))
	}
}

// abandon runs on the watchdog's goroutine when a batch times out. It fails the batch and then
// serves the rest of the queue as a new worker.
func (w *worker) abandon() {
	w.late.Store(true)
	w.abandoned.Add(1)
	w.lookForFailover()
	if !w.batch[0].Slow && !w.probed.Swap(true) {
		w.suspectConnections(w.batch[0].Name, w.timeout)
	}
	go func() {
		defer w.cancel()
		select {
		case <-time.After(w.gracePeriod):
		case <-w.closed:
		case <-w.ctx.Done():
		}
	}()
	for i := range w.batch {
		w.batch[i].Reply = Reply{Err: TooLate(w.batch[i].Timeout)}
	}
	// A timer's goroutine goes ahead of those that are ready to run, among which the worker may be waiting with
	// its reply. After a yield, the delay shows such a backlog; see maxLag.
	runtime.Gosched()
	w.queue.Settle()
	w.work(w.queue)
}
