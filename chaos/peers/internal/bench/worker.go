package bench

import (
	"context"
	"encoding/json"
	"io"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// A job instructs a worker to acquire and release a lock repeatedly from Start until End.
type job struct {
	Lock       string
	Redsync    bool
	Hold       time.Duration
	Start, End time.Time
}

// An outcome is a worker's result for one job.
type outcome struct {
	Grants    int
	Attempts  int64 // counted only for quorumlock
	WorstWait time.Duration
}

// Work runs one worker process for [CompareProcesses]. It writes an empty outcome once it is
// connected, then executes jobs until in reaches EOF.
func Work(ctx context.Context, addrs []string, in io.Reader, out io.Writer) error {
	var opened closers
	defer opened.close()
	var attempts atomic.Int64
	trace := &redlock.Trace{RoundStarted: func(op redlock.Op, _ string) {
		if op == transport.OpAcquire {
			attempts.Add(1)
		}
	}}
	ours, err := opened.quorumlock(addrs, redlock.WithTrace(trace), redlock.WithMasterTimeout(time.Second))
	if err != nil {
		return err
	}
	rival, err := plainRedsync.connect(&opened, endpoints{masters: addrs})
	if err != nil {
		return err
	}
	if err := warmUp(ctx, []locker{ours, rival}, 1); err != nil {
		return err
	}
	outcomes := json.NewEncoder(out)
	if err := outcomes.Encode(outcome{}); err != nil {
		return err
	}
	for jobs := json.NewDecoder(in); jobs.More(); {
		var j job
		if err := jobs.Decode(&j); err != nil {
			return err
		}
		client := ours
		if j.Redsync {
			client = rival
		}
		attempts.Store(0)
		o, err := j.run(ctx, client)
		if err != nil {
			return err
		}
		o.Attempts = attempts.Load()
		if err := outcomes.Encode(o); err != nil {
			return err
		}
	}
	return nil
}

// run repeatedly acquires, holds and releases the lock from j.Start until j.End.
func (j job) run(ctx context.Context, acquire locker) (o outcome, err error) {
	ctx, cancel := context.WithDeadline(ctx, j.End)
	defer cancel()
	time.Sleep(time.Until(j.Start))
	for {
		start := time.Now()
		release, err := acquire(ctx, j.Lock)
		o.WorstWait = max(o.WorstWait, time.Since(start))
		// Check the time first, because the deadline makes a pending call fail. A late grant needs
		// no release, because the next job uses a new lock name.
		if !time.Now().Before(j.End) {
			return o, nil
		}
		if err != nil {
			return o, err
		}
		time.Sleep(j.Hold)
		if err := release(); err != nil {
			return o, err
		}
		o.Grants++
	}
}
