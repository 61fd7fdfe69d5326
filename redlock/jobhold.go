package redlock

import (
	"time"

	"github.com/quorumlock/quorumlock/internal/jobhold"
	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/internal/transport"
)

func init() {
	jobhold.Settle = func(lock any, change time.Duration, failed bool) { lock.(*Lock).grant.settleHold(change, failed) }
	jobhold.IsMarked = func(holder any) bool { return holder.(Holder).failed }
}

// settleHold implements [jobhold.Settle].
func (g *grant) settleHold(change time.Duration, failed bool) {
	g.claim.failed.Store(failed)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.minHold += change
}

var _ jobhold.Refusal = (*heldError)(nil)

func (e *heldError) FailedOwner() string {
	if keyspace.IsFailed(e.value) {
		return transport.Unsuffixed(e.owner)
	}
	return ""
}
