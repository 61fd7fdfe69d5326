package redlock

import (
	"encoding/binary"
	"fmt"
	"io"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/diagnosis"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A contest is a series of attempts of one caller, which ends when it is clear whether the caller can
// have the lock now. Usually the first attempt makes that clear.
//
// Further attempts are needed if several clients ask for a free lock at the same time, and each gets
// too few masters. A refusal shows the value of the rival that has the master, so the clients can
// agree without talking to each other. The client with the smallest value *leads*: it keeps its
// masters and asks again. The others *make way*: they delete their keys, pause, and start a new
// attempt. [vote.NextMove] takes that decision.
//
// A contest only makes sure that some client wins. Safety rests on the quorum alone.
type contest struct {
	acquisition

	// rounds counts the rounds in which the attempts of this contest have asked for the lock.
	rounds int

	// splits counts the attempts that failed because the masters did not agree on a token.
	splits int

	// rivals remembers the other clients in the contest. It is nil until a round has failed.
	rivals *rivals

	// askedAgain is true once the contest has gone on although the lock looked taken, see
	// rivalsMayGiveUp. A contest does that only once.
	askedAgain bool
}

// A retry says whether and when a contest goes on after a failed attempt.
type retry struct {
	// wanted is true if the caller makes another attempt.
	wanted bool

	// localCause is true if something inside this client made the attempt fail. Waiting in line behind
	// other clients would not help then.
	localCause bool

	// jitter is the upper bound of the random part of the pause before the next attempt.
	jitter time.Duration
}

// compete runs a contest, and returns the lock or the reason why the caller cannot have it now.
// ticket is the caller's place among the waiting clients, or "" if it has none.
func (a *acquisition) compete(ticket string) (*Lock, error) {
	c := contest{acquisition: *a}
	var lastFailure error
	for {
		if err := a.interrupted(); err != nil {
			return nil, withLastFailure(err, lastFailure)
		}
		try, err := newAttempt(a.client, a.parent, a.name, ticket, a.settings)
		if err != nil {
			return nil, err
		}
		madeWay := c.askWhileLeading(try)
		l, err := try.finish(a.ctx)
		if err == nil {
			return l, nil
		}
		next := c.planRetry(try, madeWay)
		if !next.wanted || a.endedByContext(err) {
			return nil, a.withReason(err, lastFailure)
		}
		lastFailure = err
		jitter, err := randomUpTo(next.jitter, a.settings)
		if err != nil {
			return nil, err
		}
		// The leading client needs two round trips: one to see that our keys are gone, and one to win.
		// If that client has stopped, the jitter keeps the others from colliding again.
		a.client.core.sleep(a.ctx, c.pause(1)+jitter)
	}
}

// askWhileLeading sends the first round of an attempt, and further rounds for as long as the attempt
// leads the contest. It reports whether the attempt stops to make way for a rival. Otherwise the
// attempt has won, or another attempt would be useless.
func (c *contest) askWhileLeading(try *attempt) (makesWay bool) {
	for asked := 1; ; asked++ {
		c.rounds++
		c.settings.kind.ask(c.ctx, try)
		switch c.nextMove(try.round, asked) {
		case vote.Finish:
			return false
		case vote.MakeWay:
			return true
		case vote.Lead:
			try.round.reportFailure(c.client.queues) // the attempt may take many more rounds
			c.client.core.sleep(c.ctx, c.pause(asked)/4)
			if c.interrupted() != nil {
				return true
			}
		case vote.AskNow:
		}
	}
}

// nextMove decides what an attempt does after its latest round, r. asked is the number of rounds that
// the attempt has sent.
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
	age := now.Since(r.claim.start)
	c.rivals.asked, c.rivals.answered = r.start, now
	move := c.settings.kind.nextMove(b, vote.Standing{
		Value:         r.Value,
		AttemptRounds: asked,
		ContestRounds: c.rounds,
		Slow:          age > c.settings.firstLease/4,
		Overdue:       c.overdue(),
		Rivals:        c.rivals,
	})
	if move == vote.Finish && !c.askedAgain && rivalsMayGiveUp(&b, age) {
		c.askedAgain = true
		return vote.MakeWay
	}
	return move
}

// rivalsMayGiveUp reports whether the keys of a refused attempt may have made the competing clients
// give up too. This client must then try again, or no client would get a lock that is free. b has
// the votes of the attempt, and age is the time since its start.
func rivalsMayGiveUp(b *vote.Ballot, age time.Duration) bool {
	// A rival gives up if our keys stay for two of its master timeouts. We do not know the rival's
	// timeout, so we assume the shortest default.
	keptMastersTooLong := age > 2*minMasterTimeout && b.Yes() > 0
	holder, masters := b.Holder()
	switch {
	case keptMastersTooLong && b.Contested() && !b.Free():
		return true
	case !b.Taken():
		return false
	case holder == transport.SharedHolder:
		// A refusal does not show how many masters the readers need, so they may need ours.
		return b.Yes() > 0
	default:
		// The apparent holder may need a larger quorum than we do, as during a change of the masters.
		lacksItsQuorum := masters < diagnosis.QuorumOf(holder)
		return lacksItsQuorum && b.Yes()+b.Pending() > 0
	}
}

// planRetry decides whether another attempt follows a failed one, and after what pause.
func (c *contest) planRetry(failed *attempt, madeWay bool) retry {
	if failed.split {
		c.splits++
	}
	// An unconfirmed attempt had a quorum for a moment, so its rivals may have taken it for a holder.
	rivalsMayHaveLeft := failed.unconfirmed && c.rounds < vote.MaxContestRounds
	usual := retry{wanted: madeWay || rivalsMayHaveLeft, jitter: c.pause(c.rounds + 1)}
	next := c.settings.kind.adjustRetry(*c, failed, usual)
	if c.canWaitInLine() && !next.localCause {
		next.wanted = false
	}
	return next
}

// canWaitInLine reports whether the caller may wait for its turn among the waiting clients. Such a
// caller does not retry within the contest. On a busy lock, it could lose again and again, whereas
// the line serves the clients in order.
func (c *contest) canWaitInLine() bool { return c.queued && c.timeLeft() > 0 }

// pause returns the length of a pause in a contest: one round trip, doubled n times.
//
// The pause is at most 16 round trips, or a quarter of the master timeout if that is longer. The
// time that [WithMaxWait] leaves the caller lowers this limit, but not below 4 round trips.
func (c *contest) pause(n int) time.Duration {
	trip := max(c.client.core.roundTrip(), 500*time.Microsecond)
	bound := max(16*trip, c.settings.masterTimeout/4)
	if c.settings.maxWait > 0 {
		bound = min(bound, c.timeLeft())
	}
	return min(trip<<min(n, 10), max(4*trip, bound))
}

// overdue reports whether the limit of [WithMaxWait] has passed, after which the contest gets fewer
// rounds. With a limit of 0, overdue is always false, because such a caller gets one whole contest,
// as with TryAcquire.
func (c *contest) overdue() bool { return c.settings.maxWait > 0 && c.timeLeft() <= 0 }

// rivals remembers since when a contest has seen the key of each other client. A key that stays for
// longer than makeWayTime belongs to a holder, or to a client that has stopped. The contest does not
// wait for such a client to delete its keys.
type rivals struct {
	// makeWayTime is the time within which a working rival deletes its keys.
	makeWayTime time.Duration

	// asked and answered are the start and the end of the latest round.
	asked, answered clock.Reading

	// firstSeen maps each rival's value to the time at which the contest first saw it. That time is
	// the end of the round after which Stays was first called with the value.
	firstSeen map[string]clock.Reading
}

// Stays implements [vote.Rivals]. It reports whether the key with this value was already there more
// than makeWayTime before the latest round.
func (r *rivals) Stays(value string) bool {
	if r.firstSeen == nil {
		r.firstSeen = map[string]clock.Reading{}
	}
	if _, seen := r.firstSeen[value]; !seen {
		r.firstSeen[value] = r.answered
	}
	return r.asked.Since(r.firstSeen[value]) > r.makeWayTime
}

// randomUpTo returns a random time from 0 to bound. It reads the source of [WithRandom], so that a
// simulation can repeat a run.
func randomUpTo(bound time.Duration, s *settings) (time.Duration, error) {
	var b [8]byte
	if _, err := io.ReadFull(s.random, b[:]); err != nil {
		return 0, fmt.Errorf("redlock: read random bytes for the backoff: %w", err)
	}
	return time.Duration(binary.LittleEndian.Uint64(b[:]) % uint64(bound+1)), nil
}
