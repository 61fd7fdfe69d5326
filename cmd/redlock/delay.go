package main

import (
	"errors"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/rejoin"
	"github.com/quorumlock/quorumlock/redlock"
)

// A new client watches a nearly full master for one TTL if that master has evicted keys before; see
// [rejoin.Watching]. Every run is a new client, so a run whose wait is shorter than the TTL would
// never get a lock there. The watch is therefore added to --wait. No other delay is added, and the
// watch only once, so that the run ends with an error if the master keeps evicting.
//
// On a master that is completely full, the run's own connections and scripts cause evictions. So the
// watch is added even if the client has seen an eviction before its first attempt.

// watchLeft returns the time until the masters that are being watched can vote, if an attempt has
// failed with err only for lack of their votes. Otherwise it returns 0.
func watchLeft(err error) (left time.Duration) {
	q, ok := errors.AsType[*redlock.QuorumError](err)
	if !ok || !errors.Is(q, redlock.ErrNoQuorum) {
		return 0
	}
	usable := q.Won + q.Lost
	for _, m := range q.Masters() {
		if delay, ok := errors.AsType[rejoin.Delay](m); ok && delay.AfterEviction() {
			left = max(left, delay.Left)
			usable++
		} else if m.Pending() {
			usable++
		}
	}
	if usable < q.Need {
		return 0
	}
	return left
}

// An evictionWatch is the first watch of a run.
type evictionWatch struct {
	began  clock.Reading
	length time.Duration
}

// noteWatch reports whether an attempt has failed with err only because of a routine watch, and
// records the first one. Such a watch is not explained where cron would email the message. It is
// routine for two TTLs, because other machines that start during the first can cause evictions too.
func (r *runner) noteWatch(err error) bool {
	left := watchLeft(err)
	if left == 0 {
		return false
	}
	now := r.clock.Now()
	isFirst := r.firstWatch.CompareAndSwap(nil, &evictionWatch{now, left})
	if isFirst && (r.leads || isTerminal(r.cobra.ErrOrStderr())) {
		r.print(describe(err) + "\n  -> waiting")
	}
	return now.Since(r.firstWatch.Load().began) < 2*r.ttl
}

// addedWait returns how much longer the run must wait after --wait has ended with err. once says that
// the run has made a single attempt, for which a held lock is a final answer.
func (r *runner) addedWait(err error, once bool) time.Duration {
	_, done := errors.AsType[doneError](err)
	canWait := errors.Is(err, redlock.ErrNoQuorum) || errors.Is(err, redlock.ErrHeld) && !once && !done
	if watch := r.firstWatch.Load(); watch != nil && canWait {
		return watch.length
	}
	return 0
}
