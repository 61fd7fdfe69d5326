package redlock

import (
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/diagnosis"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A contest finds a winner among clients that ask for a free lock at the same time, and split the votes. Each refusal names the value of the
// rival, and [vote.NextMove] says which client makes way. A client gives up only if the lock is taken, or if no quorum can become free.
type contest struct {
	acquisition
	rounds  int
	splits  int     // attempts whose masters did not agree on a token
	rivals  *rivals // nil until a round has failed
	doubted bool    // it has asked again, although the lock looked taken
}

// A retry says whether a contest goes on after a failed attempt.
type retry struct {
	wanted bool
	jitter time.Duration // bounds the random part of the pause
}

// compete returns the lock, or the reason why it is not free. ticket is the place among the waiting clients, or "".
func (a *acquisition) compete(ticket string) (*Lock, error) {
	c := contest{acquisition: *a}
	var last error
	for {
		if err := a.interrupted(); err != nil {
			return nil, withLastFailure(err, last)
		}
		try, err := newAttempt(a.client, a.parent, a.name, ticket, a.settings)
		if err != nil {
			return nil, err
		}
		madeWay := c.play(try)
		l, err := try.finish(a.ctx)
		if err == nil {
			return l, nil
		}
		next := c.planRetry(try, madeWay)
		if !next.wanted || a.endedByContext(err) {
			return nil, err
		}
		last = err
		// The leader needs a round trip to see the release, and one to win. If it has stopped, the random part separates the others.
		jitter, err := randomUpTo(next.jitter, a.settings)
		if err != nil {
			return nil, err
		}
		a.settings.clock.Sleep(a.ctx, c.pause(1)+jitter)
	}
}

// play asks for the lock for as long as the attempt leads. It reports whether the attempt must make way for a rival.
func (c *contest) play(try *attempt) (makesWay bool) {
	for asked := 1; ; asked++ {
		c.rounds++
		c.settings.kind.ask(c.ctx, try)
		switch c.nextMove(try.round, asked) {
		case vote.Finish:
			return false
		case vote.MakeWay:
			return true
		case vote.Lead:
			if c.settings.clock.Sleep(c.ctx, c.pause(asked)/4) != nil {
				return false
			}
		case vote.AskNow:
		}
	}
}

// nextMove returns what an attempt does after it has asked so many times.
func (c *contest) nextMove(r *round, asked int) vote.Move {
	if decide(r, (*vote.Ballot).Won) { // the usual case needs no copy of the votes
		return vote.Finish
	}
	b := r.snapshot()
	if b.Won() || c.interrupted() != nil {
		return vote.Finish
	}
	if c.rivals == nil {
		c.rivals = &rivals{makeWayTime: 2 * c.settings.masterTimeout}
	}
	now := c.settings.clock.Now()
	c.rivals.asked, c.rivals.answered = r.start, now
	move := c.settings.kind.nextMove(b, vote.Standing{
		Value:         r.Value,
		AttemptRounds: asked,
		ContestRounds: c.rounds,
		Slow:          now.Since(r.claim.start) > c.settings.firstLease/4,
		Overdue:       c.overdue(),
		Rivals:        c.rivals,
	})
	if move == vote.Finish && !c.doubted && (holderMayLackQuorum(&b) || c.mayHaveOutlastedRivals(&b)) {
		c.doubted = true
		return vote.MakeWay
	}
	return move
}

// mayHaveOutlastedRivals reports whether a caller is about to give up on a split, in which its own keys may have made the rivals give up.
// They do so if it has taken longer than their timeouts.
func (c *contest) mayHaveOutlastedRivals(b *vote.Ballot) bool {
	lastAttempt := !c.queued || c.settings.maxWait == 0
	return lastAttempt && b.Yes() > 0 && b.Contested() && !b.Taken() && !b.Free()
}

// holderMayLackQuorum reports whether the lock looks taken by a client with a larger quorum, as during a change of the masters. That client
// may be a rival that gives up because of this attempt's keys.
func holderMayLackQuorum(b *vote.Ballot) bool {
	holder, masters := b.Holder()
	if holder == transport.SharedHolder { // a refusal does not show the quorum of readers
		return b.Taken() && b.Yes() > 0
	}
	return b.Taken() && masters < diagnosis.QuorumOf(holder) && b.Yes()+b.Pending() > 0
}

func (c *contest) planRetry(failed *attempt, madeWay bool) retry {
	if failed.split {
		c.splits++
	}
	rivalsMayHaveLeft := failed.unconfirmed && c.rounds < vote.MaxContestRounds // because they have seen its quorum
	usual := retry{wanted: madeWay || rivalsMayHaveLeft, jitter: c.pause(c.rounds + 1)}
	return c.settings.kind.adjustRetry(*c, failed, usual)
}

// pause returns the time of a round trip, doubled n times within a bound.
func (c *contest) pause(n int) time.Duration {
	trip := max(c.client.core.roundTrip(), 500*time.Microsecond)
	bound := max(16*trip, c.settings.masterTimeout/4)
	if c.settings.maxWait > 0 {
		bound = min(bound, c.timeLeft())
	}
	return min(trip<<min(n, 10), max(4*trip, bound))
}

// overdue reports whether the caller's maximum wait has passed. With a wait of 0, the caller wants one whole contest.
func (c *contest) overdue() bool { return c.settings.maxWait > 0 && c.timeLeft() <= 0 }

// rivals has the values of the other clients in a contest.
type rivals struct {
	makeWayTime     time.Duration // within which a rival makes way; an older key belongs to a holder, or to a client that has stopped
	asked, answered clock.Reading // the start and the end of the last round
	firstSeen       map[string]clock.Reading
}

// Stays implements [vote.Rivals]. A rival's time counts from the first call for its value.
func (r *rivals) Stays(value string) bool {
	if r.firstSeen == nil {
		r.firstSeen = map[string]clock.Reading{}
	}
	if _, seen := r.firstSeen[value]; !seen {
		r.firstSeen[value] = r.answered
	}
	return r.asked.Since(r.firstSeen[value]) > r.makeWayTime
}

// untilWonOrTaken is the rule of the rounds that ask whether a client can have the lock.
var untilWonOrTaken = rule{
	decided: func(b *vote.Ballot) bool { return b.Won() || b.Pending() == 0 || b.Unreachable() || b.Taken() },
	hurried: (*vote.Ballot).Quorate,
}
