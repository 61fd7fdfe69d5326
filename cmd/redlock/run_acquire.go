package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/rejoin"
	"github.com/quorumlock/quorumlock/redlock"
)

// acquire waits for the lock, giving up when --wait elapses or a termination signal arrives. It
// does not wait if the masters are unfit, an enclosing run holds the lock, or another machine has
// done the job within the minimum hold. The first [delay] is added to the wait.
func (r *runner) acquire(locks *redlock.Client, signals <-chan os.Signal) (*redlock.Lock, error) {
	ctx, stop := contextOf(signals)
	defer stop()
	await := locks.Acquire
	if r.wantsOneRun() {
		await = r.newHoldWatch(locks).acquireUnlessDone
	}
	switch err := r.start(ctx, locks); {
	case errors.Is(err, redlock.ErrUnfit):
		return nil, exitError{exitUnfit, err}
	case errors.Is(err, redlock.ErrNoQuorum) && r.wait == 0: // with a wait, the masters may recover
		return nil, err
	}
	defer r.explainWait()()
	known, nestingErr := r.checkNesting(ctx, locks)
	acquire, waitCtx := await, ctx
	// A nested run cannot wait, but it can still take another slot or join the readers.
	if r.wait == 0 || nestingErr != nil {
		acquire = locks.TryAcquire
	} else if !known {
		var stopWatch func()
		waitCtx, stopWatch = r.watchNesting(ctx, locks)
		defer stopWatch()
	}
	l, err := acquire(waitCtx, r.key, r.remainingWait())
	for r.shouldRetry(err) && clock.System().Sleep(waitCtx, faultPause) == nil {
		l, err = acquire(waitCtx, r.key)
	}
	// If waitCtx is done but ctx is not, watchNesting found that the run is nested. Make one more
	// attempt, without waiting.
	if foundNested := waitCtx.Err() != nil && ctx.Err() == nil; foundNested && err != nil {
		known, nestingErr = true, context.Cause(waitCtx)
		l, err = locks.TryAcquire(ctx, r.key)
	}
	if added := r.addedWait(err, r.wait == 0 || nestingErr != nil); added > 0 {
		l, err = await(ctx, r.key, redlock.WithMaxWait(added))
	}
	if ctx.Err() != nil {
		if err == nil {
			giveBack(l)
		}
		return nil, context.Cause(ctx)
	}
	if !errors.Is(err, redlock.ErrHeld) {
		return l, err
	}
	if !known {
		_, nestingErr = r.checkNesting(ctx, locks)
	}
	return nil, cmp.Or(nestingErr, err)
}

// giveBack releases a lock whose job will not be started, and so leaves no minimum hold.
func giveBack(l *redlock.Lock) {
	l.CancelMinHold()
	l.Release(context.Background())
}

// explainWait prints what redlock is waiting for unless done is called soon. Like flock, redlock
// run stays silent when there is no terminal, because cron would email the message.
func (r *runner) explainWait() (done func()) {
	switch stderr := r.cobra.ErrOrStderr(); {
	case r.leads:
		text := fmt.Sprintf("standing by for lock %q; the command will start when this process becomes the leader", r.key)
		return explainIfSlow(stderr, text)
	case r.wait != 0 && isTerminal(stderr):
		text := fmt.Sprintf("waiting for lock %q (--wait %v); redlock status shows its holder", r.key, &r.wait)
		return explainIfSlow(stderr, text)
	}
	return func() {}
}

// start checks the masters the first time it is called. From then on, the client itself rechecks
// any that failed.
func (r *runner) start(ctx context.Context, locks *redlock.Client) error {
	if r.started {
		return nil
	}
	err := r.checkMasters(rejoin.DistrustYoung(ctx), locks)
	r.started = true
	r.mastersWorked.Store(err == nil)
	return err
}

// warnOfMasters warns, once per outage, that redlock is waiting for the masters rather than for
// another client. It counts the failed attempts in r.refusals. It holds off until the second failed
// attempt, because errors such as a wrong password make redlock exit after the first.
func (r *runner) warnOfMasters(err error) {
	if r.refusals.Add(1) == 2 {
		r.print(describe(err) + "\n  -> retrying")
	}
}
