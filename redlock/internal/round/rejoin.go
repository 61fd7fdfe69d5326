package round

import (
	"context"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/internal/rejoin"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
)

// A master that may have lost a lock does not vote for one TTL. Package rejoin decides which masters
// those are, and this file is the one place that applies its decisions to votes. The proof is in
// docs/design/proofs/exclusion.md.

// doubts holds the votes of an acquire round that count only provisionally, because their masters
// have recently started without an append-only file; see [rejoin.History.Judge]. It is guarded by
// Round.mu.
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
func (r *Round) delayOf(master int, reply *transport.Reply) (delay rejoin.Delay) {
	if r.Uptime {
		delay.Left = rejoin.AfterStart(r.rules.RejoinDelay, reply.Uptime)
	}
	report := reply.Report
	if report == nil || reply.Err != nil || report.Cached && !r.Report {
		return delay
	}
	exchange := rejoin.Exchange{Sent: r.Start.Boot, Received: r.voters.link.Clock.Now().Boot}
	if !r.Report {
		r.voters.History.Note(master, report, exchange)
		return delay
	}
	afterLoss, provisional := r.voters.History.Judge(master, report, exchange, r.rules.TTL)
	if reply.Status == transport.Held && slices.Contains(r.SeenHolders, transport.Unsuffixed(reply.Holder)) {
		return delay // see [Round.UnconfirmedHolders]
	}
	if provisional && delay.Left == 0 {
		if r.doubts == nil {
			r.doubts = new(doubts)
		}
		r.doubts.votes = append(r.doubts.votes, youngVote{master, report})
	}
	return rejoin.Longer(delay, afterLoss)
}

// UnconfirmedHolders returns the holders that masters without a vote have named, unless the other
// masters are a quorum.
//
// A master without a vote still sets the keys of attempts, which then fail. If every refusal
// counted, callers that start together would see each other's keys and skip a job that none of them
// runs. So such a master's refusal counts only in a later round that has the holder in SeenHolders.
// The caller must pause before that round, for as long as a failed attempt needs to delete its key.
func (r *Round) UnconfirmedHolders() (holders []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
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
// already knows that the master's vote would not count. The master may have lost its counter,
// and overlapping attempts would keep a low token alive until it votes again.
func (r *Round) minUptimeOn(master int) time.Duration {
	return r.voters.History.MinUptime(master, r.Start.Boot, r.rules.TTL)
}

// reviewed returns the votes by the present evidence, and reports whether a provisional vote no
// longer counts. r.mu must be held, also while the result is used.
func (r *Round) reviewed() (b vote.Ballot, changed bool) {
	b = r.Ballot
	if r.doubts == nil {
		return b, false
	}
	for _, young := range r.doubts.votes {
		delay := r.voters.History.Review(young.master, young.report, r.Start.Boot, r.rules.TTL)
		if delay.Left > 0 {
			b, changed = b.WithDelay(young.master, delay), true
		}
	}
	return b, changed
}

// isReviewed reports whether further replies cannot change the result of reviewed, unless they
// bring new evidence. r.mu must be held.
func (r *Round) isReviewed(*vote.Ballot) bool {
	b, changed := r.reviewed()
	return !changed || b.Explained()
}

// overruled returns a copy of the votes if the review has changed them and they do not win, or if a
// master has vetoed them. Otherwise it returns nil. r.mu must be held.
func (r *Round) overruled(*vote.Ballot) *vote.Ballot {
	if b, changed := r.reviewed(); changed && !b.Won() || b.Vetoed() {
		copied := b
		copied.Votes = slices.Clone(b.Votes) // further replies change the round's own votes
		return &copied
	}
	return nil
}

// firstReportWait is how long a client waits, once in its life, for masters that it has never heard
// from, if its quorum depends on young masters. Start waits as long for stragglers. Without this
// wait, two restarted masters would grant a new client the lock whenever they replied before the
// older third one.
const firstReportWait = 50 * time.Millisecond

// SetAwaitedReports records whether the client has already waited for stragglers, as Start does.
func (v *Voters) SetAwaitedReports(awaited bool) { v.awaitedReports.Store(awaited) }

// Review is called with the result of an attempt whose last acquire round is r. It returns nil if that
// result stands. If the result rests on the votes of masters that, as other replies have shown since,
// may have lost the lock in a restart, Review returns the votes without them.
func (r *Round) Review(ctx context.Context, failed bool) (overruled *vote.Ballot) {
	if r.Decide(func(b *vote.Ballot) bool { return r.doubts == nil || failed && b.Vetoed() }) {
		return nil
	}
	if !r.voters.awaitedReports.Load() && !r.Decide(r.hasAllEvidence) {
		r.Wait(ctx, Policy{Decided: r.hasAllEvidence, Within: r.voters.link.Since(r.Start) + firstReportWait})
		r.voters.awaitedReports.Store(ctx.Err() == nil)
	}
	if !r.Decide(r.isReviewed) { // a needless wait would reset r.TimedOut
		r.Wait(ctx, Policy{Decided: r.isReviewed})
	}
	return r.Decide(r.overruled)
}

// hasAllEvidence reports whether the outstanding replies cannot overrule the round, because its
// result needs no provisional vote or the client already knows their masters' ages. r.mu must be
// held.
func (r *Round) hasAllEvidence(b *vote.Ballot) bool {
	decisive := len(b.Votes) - b.Unknown()
	if b.Won() {
		decisive = b.Yes()
	}
	if decisive-len(r.doubts.votes) >= r.rules.Quorum || b.Unreachable() {
		return true
	}
	for master, v := range b.Votes {
		if v.Answer == vote.Pending && !r.voters.History.Knows(master) {
			return false
		}
	}
	return true
}

// KeepReviewing makes the replies that arrive after the grant subject to the same review. See
// [Observer.Overruled].
func (r *Round) KeepReviewing() {
	r.mu.Lock()
	r.reviewing = true
	inDoubt := r.mayBeOverruled()
	r.mu.Unlock()
	if inDoubt {
		r.reviewGrant()
	}
}

// mayBeOverruled reports whether the round has a provisional vote or a veto. r.mu must be held.
func (r *Round) mayBeOverruled() bool { return r.doubts != nil || r.Vetoed() }

// reviewGrant tells the observer if a late reply is a veto, or has taken the round's quorum away and
// the outstanding replies cannot restore it. It does not block.
func (r *Round) reviewGrant() {
	r.mu.Lock()
	overruled := r.overruled(&r.Ballot)
	lost := r.reviewing && overruled != nil && overruled.Lost()
	if lost {
		r.reviewing = false
	}
	r.mu.Unlock()
	if lost {
		r.observer.Overruled(overruled)
	}
}
