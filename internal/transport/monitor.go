package transport

import (
	"errors"
	"sync/atomic"
	"time"
)

// maxLag is how long after its timeout a batch may fail and still count against the master. If the
// timer fires any later, this process was paused or overloaded, and may have missed the reply.
const maxLag = 200 * time.Millisecond

// A Monitor learns from each batch whether its master can be reached. Its methods may be called
// concurrently, and must not block.
type Monitor interface {
	// Answered is called if the master has answered, even if only with an error such as OOM.
	Answered(master int)

	// Failed is called if a batch, sent at the given boot time, found no usable connection. It is not
	// called if the cause lies in this process, as with a pause or an exhausted pool.
	Failed(master int, sent time.Duration, err error)
}

// SetMonitor sets the monitor for all batches. It must be called before the first request is sent.
func (m *Masters) SetMonitor(monitor Monitor) {
	for i := range m.queues {
		m.queues[i].monitor = monitor
	}
}

// A failureStreak counts the batches in a row that have found no usable connection to a master.
type failureStreak struct {
	length atomic.Int64

	// last is the boot time at which the latest of those batches ended.
	last atomic.Int64
}

// add counts a batch, unless it overlapped the previous one, because a single stall fails all of those.
func (s *failureStreak) add(start, end time.Duration) {
	if last := s.last.Load(); int64(start) >= last && s.last.CompareAndSwap(last, int64(end)) {
		s.length.Add(1)
	}
}

// Answering returns the number of masters for which fewer than this many batches in a row have found no usable
// connection.
func (m *Masters) Answering(failures int) (n int) {
	for i := range m.queues {
		if m.queues[i].failures.length.Load() < int64(failures) {
			n++
		}
	}
	return n
}

// notifyMonitor records and reports the result of the lane's batch, which has ended at the boot time now.
// Calls that expire in the queue are never reported, because the master did not receive them.
func (l *lane) notifyMonitor(now time.Duration) {
	var timeout time.Duration
	for i := range l.batch {
		if !noConnection(l.batch[i].Reply.Err) {
			l.failures.length.Store(0)
			if l.monitor != nil {
				l.monitor.Answered(l.index)
			}
			return
		}
		timeout = max(timeout, l.batch[i].Timeout)
	}
	if lagged := now-l.flight.start-timeout > maxLag; lagged {
		return
	}
	l.failures.add(l.flight.start, now)
	err := l.batch[0].Reply.Err
	if l.monitor != nil && !errors.Is(err, errPoolInUse) && CauseOf(err) != CauseClosed {
		l.monitor.Failed(l.index, l.flight.start, err)
	}
}
