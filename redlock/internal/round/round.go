// Package round sends one request to the masters and counts their replies as votes. [Round.count]
// decides whether a reply counts, so a new rule for votes belongs there. Only a later reply's evidence
// of data loss can withdraw a vote; see rejoin.go. Package vote then decides what the votes mean,
// without a clock or I/O.
//
// A round knows nothing of locks, errors or traces. It tells its [Observer] what the caller, which
// usually leaves once a quorum has answered, would otherwise miss.
package round

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/checked"
	"github.com/quorumlock/quorumlock/internal/rejoin"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock/internal/gate"
	"github.com/quorumlock/quorumlock/redlock/internal/link"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
)

// Voters are the masters of one client, with what its rounds have learned about them.
type Voters struct {
	// History holds the evidence that a master may have lost a lock. See rejoin.go.
	History *rejoin.History

	link *link.Link
	gate *gate.Gate

	// awaitedReports is set once the client has waited for stragglers; see firstReportWait.
	awaitedReports atomic.Bool
}

// NewVoters returns the masters of l, of which nothing is known yet. Their rounds count as load at g.
func NewVoters(l *link.Link, g *gate.Gate) *Voters {
	return &Voters{History: rejoin.NewHistory(l.Masters.Len()), link: l, gate: g}
}

// Rules holds the settings that a round needs.
type Rules struct {
	// Quorum is the number of masters that win the round.
	Quorum int

	// Timeout is how long a master usually may take to answer.
	Timeout time.Duration

	// RejoinDelay is how long a master has no vote after any start. TTL is how long it has none after
	// it may have lost a lock.
	RejoinDelay, TTL time.Duration
}

// An Observer follows a round. Its methods run on the goroutine that delivers a master's replies,
// without the round's mutex, and must not block.
type Observer interface {
	// Screen is called for each reply before it is counted. It returns the values of the holders in
	// that reply that veto the round.
	Screen(master int, reply transport.Reply) (vetoes []string)

	// Refused is called with the masters that have refused an acquire request, after a quorum has
	// granted it, while a reply is still outstanding.
	Refused(masters []int)

	// Remind is called after a reply that [Round.DecideOrRemind] has asked for.
	Remind()

	// Overruled is called at most once, if a round loses its quorum after [Round.KeepReviewing].
	Overruled(votes *vote.Ballot)

	// Ended is called once every master has replied or timed out. The votes are then final.
	Ended()
}

// A Round is one request and its votes. The caller usually waits only for a quorum; the round then
// continues in the background until every master has replied or timed out.
//
// The caller may change the exported fields between Init and Send. From then until
// [Observer.Ended], it must read the ballot only through [Round.Decide] or [Round.Snapshot].
type Round struct {
	transport.Request

	// Start is the clock reading taken before the request was sent. Any lease based on this round
	// is measured from Start or earlier.
	Start clock.Reading

	// SeenHolders lists the values that an earlier round has returned from [Round.UnconfirmedHolders].
	SeenHolders []string

	// Allowed is set if the round has needed the gate's permission; see [gate.Sample].
	Allowed time.Duration

	voters   *Voters
	rules    Rules
	observer Observer

	// mu guards the fields below, because replies arrive on the transport's goroutines.
	mu checked.Mutex
	vote.Ballot

	// Choice converts each reply into a vote. For slots and readers, it also selects the slot or
	// token being voted on.
	Choice vote.Choice

	// inlineVotes is the backing array for the votes. It saves an allocation for up to five
	// masters.
	inlineVotes [5]vote.Vote

	// caller wakes the goroutine blocked in [Round.Wait], or is nil if there is none. policy
	// determines when to wake it.
	caller *clock.Signal
	policy Policy

	// doubts is nil unless a vote counts only provisionally. See rejoin.go.
	doubts *doubts

	// quorumTook is how long a quorum took to reply. It is set only if those replies did not win
	// the round.
	quorumTook time.Duration

	// tracer, if not nil, gets the answers that have been collected. flushed is set once the caller
	// has passed on those that it waited for.
	tracer  Tracer
	answers []Answer
	flushed bool

	// reviewing is true from KeepReviewing until a late reply overrules the round.
	reviewing bool

	// remind is true if the observer has asked to be reminded of the next reply.
	remind bool

	// flight is what the gate needs to know of the replies. See flight.go.
	flight flight
}

// Init sets up an empty ballot and records the start time. The request must already be filled in.
func (r *Round) Init(voters *Voters, rules Rules, observer Observer) {
	r.voters, r.rules, r.observer, r.Start = voters, rules, observer, voters.link.Clock.Now()
	n := voters.link.Masters.Len()
	r.Ballot = vote.NewBallot(&r.Request, rules.Quorum, slices.Grow(r.inlineVotes[:0], n)[:n])
	r.Choice = vote.NoChoice{}
	r.Timeout = rules.Timeout
}

// Send sends the request to all masters.
func (r *Round) Send() {
	r.begin()
	var minUptimes []time.Duration
	if r.Shared && r.Report {
		var few [8]time.Duration
		minUptimes = few[:0]
		for master := range r.Votes {
			minUptimes = append(minUptimes, r.minUptimeOn(master))
		}
	}
	r.voters.link.Masters.SendWithMinUptimes(&r.Request, r, minUptimes)
}

// SendTo sends the request to the given masters only. The others are counted as having replied that
// the key does not exist.
func (r *Round) SendTo(masters []int) {
	r.begin()
	for master := range r.Votes {
		if slices.Contains(masters, master) {
			r.voters.link.Masters.SendTo(master, &r.Request, r)
		} else {
			r.Receive(master, transport.Reply{Status: transport.Gone})
		}
	}
}

// Receive implements [transport.Receiver]. It counts one master's reply and wakes the caller if
// there are enough votes. The last reply completes the round.
func (r *Round) Receive(master int, reply transport.Reply) {
	vetoes := r.observer.Screen(master, reply)
	r.mu.Lock()
	landed := r.countForGate(reply.Err)
	r.count(master, reply, vetoes)
	if r.caller != nil && (r.policy.Decided(&r.Ballot) || r.policy.shortens(&r.Ballot)) {
		r.caller.Set()
	}
	last := r.Pending() == 0
	untraced := r.flushed && len(r.answers) > 0
	refused := r.earlyRefusals()
	remind := r.remind
	followsGrant := r.reviewing && r.mayBeOverruled()
	r.mu.Unlock()
	if landed {
		r.leaveGate(reply.Err)
	}
	if followsGrant {
		r.reviewGrant()
	}
	if remind {
		r.observer.Remind()
	}
	if len(refused) > 0 {
		r.observer.Refused(refused)
	}
	if !last {
		return
	}
	if untraced {
		r.voters.link.RunInBackground(r.Flush)
	}
	r.observer.Ended()
	r.voters.link.EndWork()
}

// count turns a reply into a vote. In rounds that a lease or a token depends on, it enforces two rules
// for mutual exclusion: a server listed under two addresses gets only one vote, and a master
// that may have lost a lock gets none for a while (see rejoin.go). r.mu must be held.
func (r *Round) count(master int, reply transport.Reply, vetoes []string) {
	if reply.Err == nil && vote.BacksLease(r.Op) {
		if other, voted := r.VotedAs(reply.Server); voted {
			reply.Err = fmt.Errorf("is the same server as %s, so they share one vote", r.voters.link.Masters.Name(other))
		}
	}
	r.Choice.Count(&r.Ballot, vote.Reply{Reply: reply, Master: master, Delay: r.delayOf(master, &reply), Misfits: vetoes})
	if r.quorumTook == 0 && r.Quorate() && !r.Won() {
		r.quorumTook = r.voters.link.Since(r.Start)
	}
	if r.tracer != nil {
		r.answers = append(r.answers, Answer{master, r.voters.link.Since(r.Start), r.Votes[master]})
	}
}

// earlyRefusals returns the masters that refused an acquire request, so that they can be repaired
// before the round completes. It returns nil unless a quorum has granted the lock
// and a reply is still outstanding. r.mu must be held.
func (r *Round) earlyRefusals() []int {
	if r.No() == 0 || r.Op != transport.OpAcquire || !r.Won() || r.Pending() == 0 {
		return nil
	}
	return r.Masters(vote.Vote.WithoutGrant)
}

// Decide applies decision to the votes received so far. It holds r.mu during the call because more
// replies may arrive.
func (r *Round) Decide[T any](decision func(*vote.Ballot) T) T {
	r.mu.Lock()
	defer r.mu.Unlock()
	return decision(&r.Ballot)
}

// DecideOrRemind is like [Round.Decide]. If the decision says that it is too early, the round also calls
// [Observer.Remind] after each further reply, until a later call says otherwise.
func (r *Round) DecideOrRemind[T any](decision func(*vote.Ballot) (_ T, tooEarly bool)) (result T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	result, r.remind = decision(&r.Ballot)
	return result
}

// Snapshot returns a copy of the votes so far.
func (r *Round) Snapshot() vote.Ballot {
	r.mu.Lock()
	defer r.mu.Unlock()
	b := r.Ballot
	b.Votes = slices.Clone(b.Votes)
	return b
}

// AddVeto makes a master veto the round because of a holder that its reply did not show.
func (r *Round) AddVeto(master int, holder string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Veto(master, holder)
}
