package transport

import (
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// go-redis logs each dial of its pool that fails, which makes ten lines a second while a master is
// dead. It does not log the dials of a detour (see detour.go). So after a failed dial, the workers
// redial outside the pool, and return to the pool once that reaches the master. This also keeps the
// pool from backing off, which would delay the master's return by up to a second.
//
// The batch that finds the master back opens two connections, one after the other. A distant master
// may have no time for that, so it is always dialed through the pool.

// tripsWithRedial is the most round trips that such a batch takes: three for each connection (TCP, TLS
// and HELLO), two for the rest of their setup, and two for a script that the master has not cached.
const tripsWithRedial = 10

// A dialHistory is what a master's workers know when they decide whether to redial.
type dialHistory struct {
	// failed is true from a failed dial of the pool until a redial reaches the master.
	failed atomic.Bool

	// shortestTrip is the least time that the master has taken to answer, or 0 if it never has.
	shortestTrip atomic.Int64
}

// note records the result of an exchange through the pool that began at start.
func (h *dialHistory) note(start time.Time, err error) {
	if err == nil {
		took := int64(time.Since(start))
		if shortest := h.shortestTrip.Load(); shortest == 0 || took < shortest {
			h.shortestTrip.Store(took)
		}
	} else if failedIn("dial", err) {
		h.failed.Store(true)
	}
}

// redial dials outside the pool if the pool's own dial would probably fail. It returns an error only if
// that dial fails, and leaves any other failure for the batch to find and explain.
func (w *worker) redial() error {
	if !w.dials.failed.Load() || !w.canDetour() {
		return nil
	}
	// Open connections may still work while dials fail, as when DNS is down.
	hasConnection := w.conn != nil || w.single.PoolStats().IdleConns > 0
	distant := tripsWithRedial*time.Duration(w.dials.shortestTrip.Load()) > w.timeout
	if hasConnection || distant {
		return nil
	}
	if err := withNewConnection(w.ctx, w.lender(), w.timeout, func(*redis.Conn) {}); failedIn("dial", err) {
		return err
	}
	w.dials.failed.Store(false)
	return nil
}
