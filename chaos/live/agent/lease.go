package agent

import (
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// lease is a lock that the client has.
type lease struct {
	hold  chaos.Hold
	ended chan struct{} // closed when the client has noticed the loss of the lock; then loss is valid
	loss  chaos.Loss
}

func (p *process) acquire(timeout time.Duration) *chaos.Grant {
	l := &lease{ended: make(chan struct{})}
	hold, grant := p.TryAcquire(timeout, p.clockRate, func(loss chaos.Loss) {
		l.loss = loss
		close(l.ended)
	})
	if grant.Granted {
		l.hold, p.lease = hold, l
	}
	return grant
}

// awaitLoss waits until the lock is lost, and returns nil if the timeout passes first.
func (l *lease) awaitLoss(timeout time.Duration) *chaos.Loss {
	select {
	case <-l.ended:
	case <-time.After(timeout):
	}
	select {
	case <-l.ended: // perhaps both happened while the process was stopped
		return &l.loss
	default:
		return nil
	}
}
