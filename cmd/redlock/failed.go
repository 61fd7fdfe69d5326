package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/quorumlock/quorumlock/internal/jobhold"
	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// A failed job keeps its minimum hold, or every waiting machine would repeat half-done work. But a
// supervisor takes status 0 for a successful retry. So the hold records the failure, and a run that
// it keeps out exits with an error, even with --skip-if-held.

// status reads the state of the run's slots. The result records the errors of the masters.
func (r *runner) status(ctx context.Context, locks *redlock.Client) redlock.Status {
	status, _ := locks.Status(ctx, r.key, redlock.WithSlots(r.kind.slots))
	return status
}

func hasFailed(h redlock.Holder) bool { return jobhold.IsMarked(h) }

// failedRefuser returns the owner of the marked hold that has caused an acquisition's error, or "".
func failedRefuser(err error) string {
	q, ok := errors.AsType[*redlock.QuorumError](err)
	if !ok {
		return ""
	}
	// A master outside the holder's quorum may still have an earlier holder's mark.
	owner := transport.Unsuffixed(q.Owner)
	for _, m := range q.Masters() {
		if refusal, ok := errors.AsType[jobhold.Refusal](m); ok && refusal.FailedOwner() == owner {
			return owner
		}
	}
	return ""
}

// describeFailures returns a line for each of the holders whose job has failed.
func describeFailures(key string, holders ...redlock.Holder) (lines []string) {
	for _, h := range holders {
		if hasFailed(h) {
			lines = append(lines, fmt.Sprintf("lock %q: the command failed under %s, whose minimum hold keeps it from "+
				"starting again", key, cmp.Or(h.Owner, "another client")))
		}
	}
	return lines
}

// checkFailure returns an error if a failed job has kept this run from the lock or from one of its
// slots. refusal is the error of acquire.
func (r *runner) checkFailure(locks *redlock.Client, signals <-chan os.Signal, refusal error) error {
	// The refusal comes first, because the hold may have expired since.
	owner := failedRefuser(refusal)
	if done, ok := errors.AsType[doneError](refusal); ok && hasFailed(done.holder) {
		owner = done.holder.Owner
	}
	if owner == "" && r.skipIfHeld { // a refusal shows neither all slots nor all masters
		ctx, stop := contextOf(signals)
		defer stop()
		holders := r.status(ctx, locks).Holders
		if i := slices.IndexFunc(holders, hasFailed); i >= 0 {
			owner = cmp.Or(holders[i].Owner, "another client")
		} else if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	if owner == "" {
		return nil
	}
	name, _ := keyspace.SlotOf(r.key)
	return exitError{exitNotGranted, fmt.Errorf(
		"lock %q: the command failed under %s, whose minimum hold kept it from starting again\n"+
			"  -> to retry before the hold ends, first run:\n  %s",
		r.key, owner, r.masters.commandLine("revoke", name, "--finished", "--owner", owner, "--all"))}
}
