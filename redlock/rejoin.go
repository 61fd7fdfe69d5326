package redlock

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/internal/rejoin"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
)

// A master that may have lost a lock does not vote for one TTL; see [WithRejoinDelay]. Package
// rejoin decides which masters those are, and this file applies its decisions to rounds. The proof is
// in docs/design/proofs/exclusion.md.

// doubts holds the votes of an acquire round that count only provisionally, because their masters
// have recently started without an append-only file; see [rejoin.History.Judge]. It is guarded by
// round.mu.
type doubts struct {
	votes []youngVote
}

// A youngVote names a provisional vote, and holds the report that came with it.
type youngVote struct {
	master int
	report *rejoin.Report
}

// delayOf records the report that came with a reply, and returns the time until such a reply would
// count. r.mu must be held.
func (r *round) delayOf(master int, reply *transport.Reply) (delay rejoin.Delay) {
	if r.Uptime {
		delay.Left = rejoin.AfterStart(r.settings.rejoinDelay, reply.Uptime)
	}
	report := reply.Report
	if report == nil || reply.Err != nil || report.Cached && !r.Report {
		return delay
	}
	exchange := rejoin.Exchange{Sent: r.start.Boot, Received: r.core.Clock.Now().Boot}
	if !r.Report {
		r.core.history.Note(master, report, exchange)
		return delay
	}
	afterLoss, provisional := r.core.history.Judge(master, report, exchange, r.settings.ttlWithoutHold())
	if reply.Status == transport.Held && slices.Contains(r.claim.seenHolders, transport.Unsuffixed(reply.Holder)) {
		return delay // see [contest.confirmsHolders]
	}
	if provisional && delay.Left == 0 {
		if r.doubts == nil {
			r.doubts = new(doubts)
		}
		r.doubts.votes = append(r.doubts.votes, youngVote{master, report})
	}
	return rejoin.Longer(delay, afterLoss)
}

// confirmsHolders reports whether the contest must make one more attempt to tell a held lock from an
// outage. If so, it first pauses.
//
// A master without a vote still sets the keys of attempts, which then fail. If every refusal
// counted, callers that start together would see each other's keys and skip a job that none of them
// runs. So such a master's refusal counts only if the same key is still there after a pause, in
// which a failed attempt would have deleted it.
func (c *contest) confirmsHolders(failed *attempt) bool {
	if c.seenHolders != nil {
		return false
	}
	c.seenHolders = decide(failed.round, failed.round.unconfirmedHolders)
	if c.seenHolders == nil {
		return false
	}
	c.core.Sleep(c.ctx, c.core.handovers.Reservation())
	return true
}

// unconfirmedHolders returns the holders that masters without a vote have named, unless the other
// masters are a quorum. r.mu must be held.
func (r *round) unconfirmedHolders(*vote.Ballot) (holders []string) {
	b, _ := r.reviewed()
	if b.Quorate() {
		return nil
	}
	for _, v := range b.Votes {
		if v.Refused() && v.Delay().Cause != rejoin.Started && !transport.IsReservation(v.Holder) {
			holders = append(holders, transport.Unsuffixed(v.Holder))
		}
	}
	return holders
}

// minUptimeOn returns the uptime below which a master must refuse a reader, because the client
// already knows that the master's vote would not count. See [reader.adjustRound] for the reason.
func (r *round) minUptimeOn(master int) time.Duration {
	return r.core.history.MinUptime(master, r.start.Boot, r.settings.ttlWithoutHold())
}

// reviewed returns the votes by the present evidence, and reports whether a provisional vote no
// longer counts. r.mu must be held, also while the result is used.
func (r *round) reviewed() (b vote.Ballot, changed bool) {
	b = r.Ballot
	if r.doubts == nil {
		return b, false
	}
	for _, young := range r.doubts.votes {
		delay := r.core.history.Review(young.master, young.report, r.settings.ttlWithoutHold())
		if delay.Left > 0 {
			b, changed = b.WithDelay(young.master, delay), true
		}
	}
	return b, changed
}

// isReviewed reports whether further replies cannot change the result of reviewed, unless they
// bring new evidence. r.mu must be held.
func (r *round) isReviewed(*vote.Ballot) bool {
	b, changed := r.reviewed()
	return !changed || b.Explained()
}

// overruled returns the votes as a separate round if the review has changed them and they do not
// win, or if a master has vetoed them. Otherwise it returns nil. r.mu must be held.
func (r *round) overruled() *round {
	if b, changed := r.reviewed(); changed && !b.Won() || b.Vetoed() {
		b.Votes = slices.Clone(b.Votes) // further replies change the round's own votes
		return &round{Request: r.Request, core: r.core, settings: r.settings, Ballot: b}
	}
	return nil
}

// firstReportWait is how long a client waits, once in its life, for masters that it has never heard
// from, if its quorum depends on young masters. Start waits as long for stragglers. Without this
// wait, two restarted masters would grant a new client the lock whenever they replied before the
// older third one.
const firstReportWait = 50 * time.Millisecond

// review returns the attempt's result, err, unless that rests on the votes of masters that, as other
// replies have shown since, may have lost the lock in a restart.
func (a *attempt) review(ctx context.Context, err error) error {
	r := a.round
	if decide(r, func(b *vote.Ballot) bool { return r.doubts == nil || err != nil && b.Vetoed() }) {
		return err
	}
	if !r.core.awaitedReports.Load() && !decide(r, r.hasAllEvidence) {
		r.wait(ctx, waitPolicy{decided: r.hasAllEvidence, within: r.core.Since(r.start) + firstReportWait})
		r.core.awaitedReports.Store(ctx.Err() == nil)
	}
	if !decide(r, r.isReviewed) { // a needless wait would reset r.TimedOut
		r.wait(ctx, waitPolicy{decided: r.isReviewed})
	}
	overruled := decide(r, func(*vote.Ballot) *round { return r.overruled() })
	if overruled == nil {
		return err
	}
	a.unconfirmed = vote.WorthRetry(&overruled.Ballot)
	return overruled.acquireError(ctx)
}

// hasAllEvidence reports whether the outstanding replies cannot overrule the round, because its
// result needs no provisional vote or the client already knows their masters' ages. r.mu must be
// held.
func (r *round) hasAllEvidence(b *vote.Ballot) bool {
	decisive := len(b.Votes) - b.Unknown()
	if b.Won() {
		decisive = b.Yes()
	}
	if decisive-len(r.doubts.votes) >= r.settings.need || b.Unreachable() {
		return true
	}
	for master, v := range b.Votes {
		if v.Answer == vote.Pending && !r.core.history.Knows(master) {
			return false
		}
	}
	return true
}

// keepReviewing makes the replies that arrive after the grant subject to the same review.
func (r *round) keepReviewing(g *grant) {
	r.mu.Lock()
	r.granted = g
	inDoubt := r.mayBeOverruled()
	r.mu.Unlock()
	if inDoubt {
		r.reviewGrant()
	}
}

// mayBeOverruled reports whether the round has a provisional vote or a veto. r.mu must be held.
func (r *round) mayBeOverruled() bool { return r.doubts != nil || r.Vetoed() }

// reviewGrant ends the lease if a late reply is a veto, or has taken its quorum away and the
// outstanding replies cannot restore it. It does not block.
func (r *round) reviewGrant() {
	r.mu.Lock()
	g, overruled := r.granted, r.overruled()
	lost := g != nil && overruled != nil && overruled.Lost()
	if lost {
		r.granted = nil
	}
	r.mu.Unlock()
	if !lost {
		return
	}
	g.overrule(overruledError{overruled.newError(ErrNoQuorum)})
}

// An overruledError explains why a grant was overruled. It wraps only the vetoes and delays among
// the votes, because a lost lock must not match the errors of a failed attempt.
type overruledError struct{ votes *QuorumError }

func (e overruledError) Error() string { return strings.Join(e.votes.Reasons(), "; ") }

func (e overruledError) Unwrap() (causes []error) {
	for _, m := range e.votes.Masters() {
		switch m.Err.(type) {
		case vetoError, delayError:
			causes = append(causes, m)
		}
	}
	return causes
}

// noteCheckedReport records the report from a master's latest check, so that a watch begins with
// Start, and a restart between Start and the first lock is recognized.
func (c *Client) noteCheckedReport(master int) {
	if checked := redisServers(c)[master].TakeCheckedReport(); checked != nil {
		now := c.core.Clock.Now().Boot
		exchange := rejoin.Exchange{Sent: now - time.Since(checked.Sent), Received: now - time.Since(checked.Received)}
		c.core.history.Note(master, &checked.Report, exchange)
	}
}

func init() {
	rejoin.Standings = func(client any) []rejoin.Standing {
		c := client.(*Client)
		all := make([]rejoin.Standing, c.core.Masters.Len())
		for master := range all {
			all[master] = c.core.history.Standing(master, c.core.Clock.Now().Boot, c.core.settings.ttlWithoutHold())
			if c.core.settings.trustsMasters {
				all[master].Delay = rejoin.Delay{}
			}
		}
		return all
	}
}
