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
	wanted   bool
	ownCause bool          // the cause was in this client, so a place in the list of waiting clients would not help
	jitter   time.Duration // bounds the random part of the pause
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
		a.client.core.sleep(a.ctx, c.pause(1)+jitter)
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
			c.client.core.sleep(c.ctx, c.pause(asked)/4)
			if c.interrupted() != nil {
				return true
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
	if move == vote.Finish && !c.doubted && rivalsMayGiveUp(&b, age) {
		c.doubted = true
		return vote.MakeWay
	}
	return move
}

// rivalsMayGiveUp reports whether the clients that have refused an attempt may give up because of its keys. Then no client gets the lock.
func rivalsMayGiveUp(b *vote.Ballot, age time.Duration) bool {
	switch holder, masters := b.Holder(); {
	case age > 2*minMasterTimeout && b.Yes() > 0 && b.Contested() && !b.Free():
		return true // a rival gives up after two of its own master timeouts, which may be the shortest
	case !b.Taken():
		return false
	case holder == transport.SharedHolder: // a refusal does not show the quorum of readers
		return b.Yes() > 0
	default: // what looks like a holder may be a rival that needs a larger quorum, as during a change of the masters
		return masters < diagnosis.QuorumOf(holder) && b.Yes()+b.Pending() > 0
	}
}

// planRetry decides what follows a failed attempt.
func (c *contest) planRetry(failed *attempt, madeWay bool) retry {
	if failed.split {
		c.splits++
	}
	rivalsMayHaveLeft := failed.unconfirmed && c.rounds < vote.MaxContestRounds // because they have seen its quorum
	usual := retry{wanted: madeWay || rivalsMayHaveLeft, jitter: c.pause(c.rounds + 1)}
	next := c.settings.kind.adjustRetry(*c, failed, usual)
	next.wanted = next.wanted && (next.ownCause || !c.prefersList())
	return next
}

// prefersList reports whether the caller may wait in the list of waiting clients, which has an order. For a busy lock, a contest may never
// settle.
func (c *contest) prefersList() bool { return c.queued && c.timeLeft() > 0 }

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

func randomUpTo(bound time.Duration, s *settings) (time.Duration, error) {
	var b [8]byte
	if _, err := io.ReadFull(s.random, b[:]); err != nil {
		return 0, fmt.Errorf("redlock: read random bytes for the backoff: %w", err)
	}
	return time.Duration(binary.LittleEndian.Uint64(b[:]) % uint64(bound+1)), nil
}
