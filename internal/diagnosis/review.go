package diagnosis

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// An admitted master can later become unfit. When it does, it either refuses requests or replies
// with a different run_id. Either symptom triggers a review: an inspection that runs alongside
// normal requests. Masters with neither symptom incur no cost.

// A review holds the review state of one master.
type review struct {
	runID   atomic.Pointer[string] // run_id of the server that replied last
	due     atomic.Bool            // the next reply triggers an inspection
	suspect atomic.Pointer[string] // name of a lock refused since the last inspection
	running atomic.Bool            // an inspection, or the pause after it, is in progress
	lock    *string                // most recently refused lock; guarded by running
}

// Watch is an alternative to Start. It admits all masters without inspecting them and only reports
// those that later prove unfit. Watch itself sends no commands.
func (a *Admission) Watch(servers []*transport.Redis) {
	a.Config.started = make(chan struct{})
	close(a.Config.started)
	a.candidates = make([]candidate, len(servers))
	for i, server := range servers {
		a.candidates[i].server = server
		a.candidates[i].health.Node = server.Name()
		a.candidates[i].admitted.Store(true)
		server.SetWitness(func(answer transport.Answer) { a.witness(i, answer) })
	}
}

// witness implements [transport.Witness]. It starts a review of the master if one is due.
func (a *Admission) witness(master int, answer transport.Answer) {
	r := &a.candidates[master].review
	if answer.Suspect {
		r.suspect.Store(new(answer.Name))
	}
	if r.runIDChanged(answer.Server) || answer.Suspect {
		r.due.Store(true)
	}
	if r.due.Load() && !r.running.Swap(true) {
		go a.runReview(master)
	}
}

// runIDChanged records server's run_id and reports whether it differs from the previous one, which
// indicates a different server or a restart. It returns false if either run_id is unknown.
func (r *review) runIDChanged(server transport.Server) bool {
	before := r.runID.Load()
	if server == (transport.Server{}) || before != nil && *before == server.Value() {
		return false
	}
	r.runID.Store(new(server.Value()))
	return before != nil
}

// runReview inspects the master and reports it if it has become unfit. It then waits for
// reinspectInterval before clearing the running flag, which limits the rate of reviews.
func (a *Admission) runReview(master int) {
	c := &a.candidates[master]
	defer c.review.running.Store(false)
	c.review.due.Store(false)
	refused := c.review.suspect.Swap(nil)
	c.review.lock = cmp.Or(refused, c.review.lock)
	if toReport := a.endReview(master, a.inspectFor(c.server, c.review.lock), refused != nil); toReport != nil {
		a.Unfit(master, *toReport)
	}
	select {
	case <-time.After(reinspectInterval):
	case <-a.Lifetime.Done():
	}
}

// inspectFor inspects a master or, if the master is a cluster that refused a lock, the shard that
// owns that lock.
func (a *Admission) inspectFor(server *transport.Redis, refused *string) (m MasterHealth) {
	cluster, ok := transport.Unwrap(server.Client()).(*redis.ClusterClient)
	if !ok || refused == nil {
		return inspect(a.Lifetime, server, a.Config, false)
	}
	ctx, cancel := context.WithTimeout(a.Lifetime, serverTimeout(server, a.Config.Timeout))
	defer cancel()
	if shard, err := cluster.MasterForKey(ctx, *refused); err == nil {
		m, _ = inspectShards(ctx, server, []*redis.Client{shard}, *a.Config)
	}
	return m
}

// endReview records the result of a review and returns the finding to report, if any. refused means
// that the master has refused a request since the previous review. Unless the master passed, its
// next reply triggers another review. endReview may also revoke the master's admission.
func (a *Admission) endReview(master int, m MasterHealth, refused bool) (toReport *Finding) {
	a.mu.Lock()
	defer a.mu.Unlock()
	c := &a.candidates[master]
	if !c.admitted.Load() {
		return nil
	}
	if m.Reachable {
		c.health = m
	}
	finding := a.refusalReason(master, m.clone())
	if finding == nil && m.Reachable {
		c.reported = false
		return nil
	}
	c.review.due.Store(true)
	// If requests succeed despite a finding that should make them fail, the inspection used an idle
	// connection that predates a failover or a change of user.
	if finding == nil || !isUnfit(*finding) || !refused && refusesRequests(finding.Code) {
		return nil
	}
	if hidden := finding.Code == FindingSeveralServers || finding.Code == FindingOldVersion; hidden && a.started {
		// Requests cannot detect these problems, so only revoking admission removes the vote.
		c.admitted.Store(false)
		c.inspectedAt, c.refusal = time.Now(), finding
	}
	if !c.reported {
		toReport = finding
	}
	c.reported = true
	return toReport
}

// refusesRequests reports whether a master with this finding would refuse lock requests.
func refusesRequests(code FindingCode) bool {
	return code == FindingReplica || code == FindingMissingRights ||
		code == FindingNoScripts || code == FindingClusterNode
}
