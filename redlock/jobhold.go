package redlock

import (
	"errors"
	"time"

	"github.com/quorumlock/quorumlock/internal/jobhold"
	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/internal/transport"
)

func init() {
	jobhold.Mark = func(lock any, atLeast time.Duration) { lock.(*Lock).grant.markFailed(atLeast) }
	jobhold.IsMarked = func(holder any) bool { return holder.(Holder).failed }
	jobhold.Refuser = failedRefuser
}

// markFailed implements [jobhold.Mark].
func (g *grant) markFailed(atLeast time.Duration) {
	g.claim.failed.Store(true)
	if atLeast == 0 {
		return
	}
	holdUntilThen := g.claim.core.Since(g.claim.start) + atLeast
	g.mu.Lock()
	defer g.mu.Unlock()
	g.minHold = max(g.minHold, holdUntilThen)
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
