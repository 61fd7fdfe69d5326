package transport

import (
	"cmp"
	"errors"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/dial"
)

// go-redis logs each dial of its pool that fails, which makes ten lines a second while a master is
// dead. It does not log the dials of a detour (see detour.go). So after a failed dial, the workers
// redial outside the pool, and return to the pool once that reaches the master. This also keeps the
// pool from backing off, which would delay the master's return by up to a second.
//
// The batch that finds the master back opens two connections, one after the other. A distant master
// may have no time for that, so it is dialed through the pool.

const (
	// tripsWithRedial is the most round trips that such a batch takes: three for each connection (TCP,
	// TLS and HELLO), two for the rest of their setup, and two for a script that is not cached.
	tripsWithRedial = 10

	// checksBeforeRedial is how many batches may wait in vain for a master's startup check before the
	// workers redial. A master that starts together with the client should not pay for a redial.
	checksBeforeRedial = 10
)

// A dialHistory is what a master's workers know when they decide whether to redial.
type dialHistory struct {
	// failing is true from a failed dial of the pool until a redial reaches the master.
	failing atomic.Bool

	// failedChecks counts the batches for which the startup check could not reach the master.
	failedChecks atomic.Int64

	// shortestTrip is the least time that the master has taken to answer, or 0 if it never has. Until
	// then, refusalTrip stands in for it, which is the time that the last refused redial took.
	shortestTrip, refusalTrip atomic.Int64
}

// note records the result of an exchange through the pool that began at start.
func (h *dialHistory) note(start time.Time, err error) {
	if err == nil {
		took := int64(time.Since(start))
		if shortest := h.shortestTrip.Load(); shortest == 0 || took < shortest {
			h.shortestTrip.Store(took)
		}
	} else if failedIn("dial", err) {
		h.failing.Store(true)
	}
}

// noteRefusal records an error from the [Admission], whose check dials through the pool too. The check
// reports a dial that times out like any other timeout.
func (h *dialHistory) noteRefusal(err error) {
	unreached := failedIn("dial", err) || errors.Is(err, os.ErrDeadlineExceeded)
	if unreached && h.failedChecks.Add(1)%checksBeforeRedial == 0 {
		h.failing.Store(true)
	}
}

// redial dials outside the pool if the pool's own dial would probably fail. It returns an error only if
// that dial fails, and leaves any other failure for the batch to find and explain.
func (w *worker) redial() error {
	h := &w.dials
	if !h.failing.Load() || !w.canDetour() {
		return nil
	}
	// Open connections may still work while dials fail, as when DNS is down.
	hasConnection := w.conn != nil || w.single.PoolStats().IdleConns > 0
	trip := time.Duration(cmp.Or(h.shortestTrip.Load(), h.refusalTrip.Load()))
	if distant := tripsWithRedial*trip > w.timeout; distant || hasConnection {
		return nil
	}
	start := time.Now()
	err := withNewConnection(w.ctx, w.lender(), w.timeout, func(*redis.Conn) {})
	if !failedIn("dial", err) || w.cutDialShort(time.Since(start)) {
		h.failing.Store(false)
		return nil
	}
	if dial.IsErrno(err, syscall.ECONNREFUSED) {
		h.refusalTrip.Store(int64(time.Since(start)))
	}
	return err
}

// cutDialShort reports whether a redial that failed after this time had less time than the pool would have
// given it. Such a dial may only be slow, as when the first address of a host name does not answer.
func (w *worker) cutDialShort(took time.Duration) bool {
	limit, dialTimeout := handshakeTimeouts*w.timeout, w.lender().Options().DialTimeout
	return took >= limit && (dialTimeout <= 0 || dialTimeout > limit)
}
