package main

import (
	"errors"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/rejoin"
	"github.com/quorumlock/quorumlock/redlock"
)

// Every run is a new client, which cannot know what the masters have lost before it started. So it gives
// no vote, for one TTL, to a master that has just started without an append-only file ([rejoin.Young]),
// or that is nearly full and has evicted keys before ([rejoin.Watching]). A run whose wait is shorter than
// the TTL would never get a lock there, so that delay is added to --wait. It is added only once, so that
// the run ends with an error if the master keeps restarting or evicting.
//
// The other causes of a default delay are added too, because they only say more about the same events. For
// example, on a master that is completely full, the run's own connections and scripts cause evictions.

// A delay is the time for which a run cannot get its lock, because too few masters can vote.
type delay struct {
	began      clock.Reading
	length     time.Duration
	afterStart bool // a master has recently started, as opposed to evicting keys
}

// delayOf returns the delay that remains after a failed attempt. Its length is 0 unless the attempt has
// failed only for lack of the votes that it would bring.
func delayOf(q *redlock.QuorumError) (d delay) {
	usable := q.Won + q.Lost
	for _, m := range q.Masters() {
		if own, ok := errors.AsType[rejoin.Delay](m); ok && own.Cause != rejoin.Started {
			d.length = max(d.length, own.Left)
			d.afterStart = d.afterStart || !own.AfterEviction()
			usable++
		} else if m.Pending() {
			usable++
		}
	}
	if usable < q.Need || !errors.Is(q, redlock.ErrNoQuorum) {
		return delay{}
	}
	return d
}

// noteDelay reports whether an attempt has failed with err only because of a routine delay, and records
// the first one. A delay is routine for one more TTL, because other machines that start meanwhile can
// cause evictions too.
func (r *runner) noteDelay(err error) bool {
	q, ok := errors.AsType[*redlock.QuorumError](err)
	if !ok {
		return false
	}
	d := delayOf(q)
	if d.length == 0 {
		return false
	}
	d.began = r.clock.Now()
	switch isFirst := r.firstDelay.CompareAndSwap(nil, &d); {
	case isFirst && d.afterStart:
		r.print("waiting for " + strings.Join(q.Reasons(), "; "))
	case isFirst && (r.leads || isTerminal(r.cobra.ErrOrStderr())): // cron would email this after every run
		r.print(describe(err) + "\n  -> waiting")
	}
	first := r.firstDelay.Load()
	return d.began.Since(first.began) < first.length+r.ttl
}

// addedWait returns how much longer the run must wait after --wait has ended with err. once says that
// the run has made a single attempt, for which a held lock is a final answer.
func (r *runner) addedWait(err error, once bool) time.Duration {
	const cachedUptime = time.Second // without a run_id, the client cannot count a master's uptime itself
	_, done := errors.AsType[doneError](err)
	canWait := errors.Is(err, redlock.ErrNoQuorum) || errors.Is(err, redlock.ErrHeld) && !once && !done
	switch d := r.firstDelay.Load(); {
	case d == nil || !canWait:
		return 0
	case d.afterStart:
		return d.length + cachedUptime
	default:
		return d.length
	}
}

// lateness returns for how long the delay has held up a run that got its lock at the given time.
func (r *runner) lateness(granted clock.Reading) time.Duration {
	if d := r.firstDelay.Load(); d != nil {
		return min(granted.Since(d.began), d.length)
	}
	return 0
}
