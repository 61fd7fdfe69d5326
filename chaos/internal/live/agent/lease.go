package agent

import (
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// A lease is a lock held by the client.
type lease struct {
	hold  chaos.Hold
	ended chan struct{} // closed when the client notices the lock is lost; loss is then valid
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

// awaitLoss waits until the lock is lost. It returns nil on timeout.
func (l *lease) awaitLoss(timeout time.Duration) *chaos.Loss {
	select {
	case <-l.ended:
	case <-time.After(timeout):
	}
	select {
	case <-l.ended: // prefer the loss if both occurred while the process was suspended
		return &l.loss
	default:
		return nil
	}
}
