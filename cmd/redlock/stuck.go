package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
)

const (
	stuckAfterUsage = "report a lock that was granted this long ago, or expires this late;\n" +
		"0 for only a lock without an expiry. The default is at least twice --ttl, --min-hold\nand --limit"
	stuckAdvice    = "\n  -> redlock status shows more; redlock revoke ends the lock of a client, and says what to do about any other key"
	longLockAdvice = "\n  -> if the key has an expiry and a job may take so long, raise --stuck-after"

	// settleTime is how long a client that has just won the lock may need to confirm its token.
	settleTime = 500 * time.Millisecond
)

// stuckOption returns the bounds of a lock that is not stuck.
func (r *runner) stuckOption() redlock.Option {
	bound := max(r.stuckAfter, time.Millisecond)
	switch {
	case r.leads:
		return redlock.WithStuckAfter(redlock.NoLimit, 0)
	case !r.cobra.Flags().Changed("stuck-after"):
		bound = max(bound, 2*r.ttl, 2*r.minHold, 2*min(r.limit, redlock.MaxTTL))
	case r.stuckAfter == 0:
		bound = redlock.NoLimit
	}
	return redlock.WithStuckAfter(bound, bound)
}

// warnOfStuckLock gets the reports of the client while redlock waits. A run that may be skipped reports at its end.
func (r *runner) warnOfStuckLock(_ string, err error) {
	if !r.skipIfHeld {
		r.print(err.Error() + stuckAdvice + "; redlock goes on waiting")
	}
}

// checkSkip returns an error if no slot of the lock will end by itself, because every later run would be skipped too.
func (r *runner) checkSkip(locks *redlock.Client, signals <-chan os.Signal) error {
	ctx, stop := contextOf(signals)
	defer stop()
	err := locks.CheckStuck(ctx, r.key)
	if r.lacksFacts(err) && clock.System().Sleep(ctx, settleTime) == nil {
		err = locks.CheckStuck(ctx, r.key)
	}
	stuck, judged := errors.AsType[*redlock.StuckError](err)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case judged && len(stuck.Undated) == 0:
		return exitError{exitNotGranted, fmt.Errorf("lock %q is stuck, so the command was not started\n  %s%s%s",
			r.key, strings.Join(stuck.Reasons, "\n  "), stuckAdvice, longLockAdvice)}
	}
	reason := strings.TrimPrefix(err.Error(), "redlock: ")
	if judged {
		reason = strings.Join(stuck.Reasons, "\n  ")
	}
	doubt := fmt.Errorf("lock %q is held and may be stuck; the command was not started\n  %s%s", r.key, reason, stuckAdvice)
	switch asked := r.cobra.Flags().Changed("stuck-after"); {
	case asked && r.lacksFacts(err):
		return exitError{exitNotGranted, doubt}
	case asked || r.lacksFacts(err):
		r.print("warning: " + doubt.Error())
	}
	return nil
}

// lacksFacts reports whether a result of CheckStuck is open because of a fault. Masters never show the age of another library's lock, or
// of one in strict mode. That is not a fault, and must not fail each ordinary skip.
func (r *runner) lacksFacts(err error) bool {
	stuck, judged := errors.AsType[*redlock.StuckError](err)
	if !judged {
		return err != nil
	}
	return !r.masters.strict && slices.ContainsFunc(stuck.Undated, func(h redlock.Holder) bool { return h.Revocable() && h.Token == 0 })
}
