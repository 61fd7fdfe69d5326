package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
)

// During a failover, the address of a single Redis may point to a replica. That is
// indistinguishable from a misconfigured address, so redlock waits at most maxFailover, even with
// --wait forever.
const (
	maxFailover   = 30 * time.Second
	failoverPause = 500 * time.Millisecond
)

// checkMasters calls locks.Start, retrying within the --wait limit as long as a failover may be in
// progress. It records the time spent retrying in r.failoverWait.
func (r *runner) checkMasters(ctx context.Context, locks *redlock.Client) error {
	began := time.Now()
	limit := min(time.Duration(r.wait), maxFailover)
	err := locks.Start(ctx)
	for replica := soleReplica(err); replica != nil && time.Since(began) < limit; replica = soleReplica(err) {
		if r.failoverWait == 0 {
			r.print(fmt.Sprintf("%v\n  -> this may be a failover; retrying for up to %v", replica, limit))
		}
		if err := clock.System().Sleep(ctx, min(failoverPause, limit-time.Since(began))); err != nil {
			return err
		}
		err = locks.Start(ctx)
		r.failoverWait = time.Since(began)
	}
	return err
}

// soleReplica returns the master's error if err shows that there is only one master and that it is
// a replica. Otherwise it returns nil.
func soleReplica(err error) error {
	q, ok := errors.AsType[*redlock.QuorumError](err)
	if !ok || q.Won+q.Lost+q.Unknown != 1 {
		return nil
	}
	for _, err := range q.Masters() {
		if f, ok := errors.AsType[redlock.Finding](err); ok && f.Code == redlock.FindingReplica {
			return err
		}
	}
	return nil
}

// remainingWait returns an option that limits the wait to what is left of --wait after
// checkMasters.
func (r *runner) remainingWait() redlock.Option {
	if r.wait == forever {
		return redlock.WithMaxWait(redlock.NoLimit)
	}
	return redlock.WithMaxWait(max(time.Duration(r.wait)-r.failoverWait, 0))
}
