package diagnosis

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A master that has been admitted may become unfit. Either it refuses requests then, or it is another run of a server. Both start a review,
// which is an inspection beside the requests. A master without such a sign costs nothing.

// A review is the state of these inspections for one master.
type review struct {
	runID   atomic.Pointer[string] // of the server that has answered last
	due     atomic.Bool            // the next answer starts an inspection
	suspect atomic.Pointer[string] // the lock that was refused since the last one
	running atomic.Bool            // including the pause after it
	lock    *string                // the last one that was refused; guarded by running
}

// Watch admits all masters without an inspection, and only reports those that turn out unfit. It sends nothing. Call it instead of Start.
func (a *Admission) Watch(servers []*transport.Redis) {
	a.Config.started = make(chan struct{})
	close(a.Config.started)
	a.candidates = make([]candidate, len(servers))
	for i, server := range servers {
		a.candidates[i].server, a.candidates[i].health.Node = server, server.Name()
		a.candidates[i].admitted.Store(true)
		server.SetWitness(func(answer transport.Answer) { a.witness(i, answer) })
	}
}

// witness is the [transport.Witness] of a master.
func (a *Admission) witness(master int, answer transport.Answer) {
	r := &a.candidates[master].review
	if answer.Suspect {
		r.suspect.Store(new(answer.Name))
	}
	if r.isOtherRun(answer.Server) || answer.Suspect {
		r.due.Store(true)
	}
	if r.due.Load() && !r.running.Swap(true) {
		go a.runReview(master)
	}
}

// isOtherRun reports whether another server, or another run of it, has answered before.
func (r *review) isOtherRun(server transport.Server) bool {
	before := r.runID.Load()
	if server == (transport.Server{}) || before != nil && *before == server.Value() {
		return false
	}
	r.runID.Store(new(server.Value()))
	return before != nil
}

func (a *Admission) runReview(master int) {
	c := &a.candidates[master]
	defer c.review.running.Store(false)
	c.review.due.Store(false)
	refused := c.review.suspect.Swap(nil)
	c.review.lock = cmp.Or(refused, c.review.lock)
	if news := a.endReview(master, a.inspectFor(c.server, c.review.lock), refused != nil); news != nil {
		a.Unfit(master, *news)
	}
	select {
	case <-time.After(unfitPause):
	case <-a.Lifetime.Done():
	}
}

// inspectFor inspects a master. If a cluster has refused a lock, it inspects the shard of that lock.
func (a *Admission) inspectFor(server *transport.Redis, refused *string) (m MasterHealth) {
	cluster, ok := transport.Unwrap(server.Client()).(*redis.ClusterClient)
	if !ok || refused == nil {
		return inspect(a.Lifetime, server, a.Config, false)
	}
	ctx, cancel := context.WithTimeout(a.Lifetime, visitTimeout(server, a.Config.Timeout))
	defer cancel()
	if shard, err := cluster.MasterForKey(ctx, *refused); err == nil {
		m, _ = inspectShards(ctx, server, []*redis.Client{shard}, *a.Config)
	}
	return m
}

// endReview returns the finding that must be reported, or nil.
func (a *Admission) endReview(master int, m MasterHealth, refused bool) (news *Finding) {
	a.mu.Lock()
	defer a.mu.Unlock()
	c := &a.candidates[master]
	if !c.admitted.Load() {
		return nil
	}
	if m.Reachable {
		c.health = m
	}
	finding := a.judge(master, m.clone())
	if finding == nil && m.Reachable {
		c.reported = false
		return nil
	}
	c.review.due.Store(true)
	// If requests succeed, the inspection has met an idle connection from before a failover, or from before a change of the user.
	if finding == nil || !isUnfit(*finding) || !refused && refusesRequests(finding.Code) {
		return nil
	}
	if hidden := finding.Code == FindingSeveralServers || finding.Code == FindingOldVersion; hidden && a.started {
		c.admitted.Store(false) // no request shows these, so only the admission can take the vote
		c.ended, c.refusal = time.Now(), finding
	}
	if !c.reported {
		news = finding
	}
	c.reported = true
	return news
}

func refusesRequests(code FindingCode) bool {
	return code == FindingReplica || code == FindingMissingRights || code == FindingNoScripts || code == FindingClusterNode
}
