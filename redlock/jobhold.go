package redlock

import (
	"errors"
	"time"

	"github.com/quorumlock/quorumlock/internal/jobhold"
	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/internal/transport"
)

func init() {
	jobhold.Settle = func(lock any, change time.Duration, failed bool) { lock.(*Lock).grant.settleHold(change, failed) }
	jobhold.IsMarked = func(holder any) bool { return holder.(Holder).failed }
	jobhold.Refuser = failedRefuser
}

// settleHold implements [jobhold.Settle].
func (g *grant) settleHold(change time.Duration, failed bool) {
	g.claim.failed.Store(failed)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.minHold += change
}

// failedRefuser implements [jobhold.Refuser].
func failedRefuser(err error) string {
	q, ok := errors.AsType[*QuorumError](err)
	if !ok {
		return ""
	}
	// A master outside the holder's quorum may still have an earlier holder's mark.
	owner := transport.Unsuffixed(q.Owner)
	for _, m := range q.Masters() {
		held, ok := errors.AsType[*heldError](m)
		if ok && keyspace.IsFailed(held.value) && transport.Unsuffixed(held.owner) == owner {
			return owner
		}
	}
	return ""
}
