// Package outage decides when a master or the quorum is down, and when it is back. It sends no
// requests of its own, so it follows only the masters of a client that is in use.
package outage

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/internal/checked"
	"github.com/quorumlock/quorumlock/internal/diagnosis"
	"github.com/quorumlock/quorumlock/internal/dial"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock/internal/link"
)

// A master is down after failuresUntilDown failures that are at least failureSpacing apart, with no
// answer in between. That takes 3 s or more, so a quick restart is not reported, and a flapping master
// cannot flood the log. Time alone would not do, because it also passes while the client is idle.
const (
	failuresUntilDown = 3
	failureSpacing    = 1500 * time.Millisecond
)

// A Watcher follows the masters of one client. It implements [transport.Monitor].
type Watcher struct {
	link   *link.Link
	quorum int
	report func(master string, err error)

	// mu guards reporting and the masters' fields.
	mu      checked.Mutex
	masters []state

	// reporting is true while reportChanges runs.
	reporting bool

	// up counts the masters that are not reported as down. Only reportChanges uses it.
	up int
}

// A state is what the watcher knows about one master.
type state struct {
	// failures counts the failures since the last answer. It is atomic so that a healthy master's
	// answer can read it without the mutex.
	failures atomic.Int64

	// countsFrom is a boot time. The failure of a batch that was sent earlier does not count. That spaces
	// the failures, and ignores a slow extension that times out long after the master is back.
	countsFrom time.Duration

	// cause is the latest failure if the master is down, and nil otherwise.
	cause error

	// reportedDown is true if the last report said that the master is down.
	reportedDown bool
}

// NewWatcher returns a watcher that calls report with an error when a master goes down, and with nil
// when it is back. For the quorum, master is "". The calls run in the background, one at a time.
func NewWatcher(l *link.Link, quorum int, report func(master string, err error)) *Watcher {
	n := l.Masters.Len()
	return &Watcher{link: l, quorum: quorum, report: report, masters: make([]state, n), up: n}
}

// Answered implements [transport.Monitor].
func (w *Watcher) Answered(master int) {
	if w.masters[master].failures.Load() == 0 {
		return
	}
	w.update(master, func(m *state) {
		m.failures.Store(0)
		m.cause = nil
	})
}

// Failed implements [transport.Monitor].
func (w *Watcher) Failed(master int, sent time.Duration, err error) {
	if f, ok := errors.AsType[diagnosis.Finding](err); ok && f.Code.Severity() == diagnosis.Unfit {
		return // the master has answered its check, and is reported as unfit
	}
	w.update(master, func(m *state) {
		if sent < m.countsFrom {
			return
		}
		m.countsFrom = sent + failureSpacing
		if m.failures.Add(1) >= failuresUntilDown {
			m.cause = err
		}
	})
}

// update applies change to a master's state, and starts a report if one is due. It does nothing once
// the client is closed, because Close makes requests fail.
func (w *Watcher) update(master int, change func(*state)) {
	w.link.BeginWork() // before the check, so that no report starts after Close has returned
	defer w.link.EndWork()
	if w.link.Closed() {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	m := &w.masters[master]
	change(m)
	if m.needsReport() && !w.reporting {
		w.reporting = true
		w.link.RunInBackground(w.reportChanges)
	}
}

func (m *state) needsReport() bool { return m.reportedDown != (m.cause != nil) }

// reportChanges reports masters until none needs it. It compares states instead of queuing events, so
// that nothing piles up behind a callback that blocks.
func (w *Watcher) reportChanges() {
	for {
		master, cause, found := w.nextChange()
		if !found {
			return
		}
		name := w.link.Masters.Name(master)
		if cause == nil {
			w.report(transport.Redact(name), nil)
			if w.up++; w.up == w.quorum {
				w.report("", nil)
			}
			continue
		}
		w.report(transport.Redact(name), transport.RedactError(dial.WithoutAddress(cause, name)))
		if w.up--; w.up == w.quorum-1 {
			w.report("", fmt.Errorf("%d of %d masters answer, need %d", w.up, len(w.masters), w.quorum))
		}
	}
}

// nextChange returns a master that needs a report, and marks it as reported. If there is none, the
// caller must return, because the next change starts a new goroutine.
func (w *Watcher) nextChange() (master int, cause error, found bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range w.masters {
		if m := &w.masters[i]; m.needsReport() {
			m.reportedDown = !m.reportedDown
			return i, m.cause, true
		}
	}
	w.reporting = false
	return 0, nil, false
}
