package main

import (
	"context"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/jobhold"
	"github.com/quorumlock/quorumlock/redlock"
)

// settleHold decides what the release of l leaves on the masters. l was granted at the given time, and its
// job has just ended.
func (r *runner) settleHold(locks *redlock.Client, l *redlock.Lock, granted clock.Reading, failed bool) {
	var change time.Duration
	if r.wantsOneRun() {
		left := r.minHold - r.clock.Now().Since(granted)
		// A delayed run's hold ends when it would have without the delay, or it would keep out the next
		// period's run. But the runs that have waited with this one only poll the lock, and would take a
		// hold that ends unseen for one that was given back.
		keep := max(left-r.lateness(granted), min(left, r.noticeTime()))
		// They must also see a failure, even if the hold is over or about to end. If there are none, the
		// lock is not kept, so that a retry can run at once.
		if failed && keep < r.noticeTime() && r.status(context.Background(), locks).Waiters > 0 {
			keep = r.noticeTime()
		}
		change = keep - left
	}
	jobhold.Settle(l, change, failed)
}
