package vote

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/rejoin"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// A stayingRival is the value of the only client that does not back off. It implements Rivals.
type stayingRival string

const noRivalStays stayingRival = ""

func (s stayingRival) Stays(value string) bool { return value == string(s) }

// After a split vote, the client with the smallest value keeps its grants and retries (Lead), while
// the others release theirs and try again later (MakeWay). A client gives up (Finish) if it could not
// win even after its rivals have backed off. Other libraries and minimum holds do not compete, which
// means that they never back off for a rival.
func TestNextMoveLetsTheSmallestValueLead(t *testing.T) {
	// We are client 5, and client 9 never backs off.
	standing := Standing{Value: ourValue, Rivals: stayingRival(clientValue(9))}
	tests := map[string]struct {
		replies []Reply
		want    Move
	}{
		"our value is the smallest": {
			replies: []Reply{grant(5), grant(5), heldBy(6), heldBy(6), heldBy(7)},
			want:    Lead,
		},
		"a rival has a smaller value": {
			replies: []Reply{grant(5), grant(5), heldBy(6), heldBy(6), heldBy(4)},
			want:    MakeWay,
		},
		"we have no grant": {
			replies: []Reply{heldBy(6), heldBy(6), heldBy(7), heldBy(7), heldBy(8)},
			want:    MakeWay,
		},
		"a rival has a quorum": {
			replies: []Reply{grant(5), grant(5), heldBy(6), heldBy(6), heldBy(6)},
			want:    Finish,
		},
		"a staying rival and a failure leave no quorum": {
			replies: []Reply{grant(5), heldBy(6), heldBy(9), heldBy(9), failure},
			want:    Finish,
		},
		"one rival stays, but another may back off": {
			replies: []Reply{grant(5), grant(5), heldBy(6), heldBy(9), heldBy(9)},
			want:    Lead,
		},
		"a rival's key on a rejoining master counts only as a missing vote": {
			replies: []Reply{
				grant(5), grant(5), heldBy(6), failure,
				{Reply: heldBy(9).Reply, Delay: rejoin.Delay{Left: time.Second}},
			},
			want: Lead,
		},
		"the only rival stays": {
			replies: []Reply{grant(5), grant(5), heldBy(9), heldBy(9)},
			want:    Finish,
		},
		"there is no rival": {
			replies: []Reply{grant(5), grant(5), noKey, noKey, noKey},
			want:    Finish,
		},
		"a majority of the keys do not compete": {
			replies: []Reply{grant(5), heldBy(6), otherLibrary(1), otherLibrary(2), minHoldOf(7)},
			want:    Finish,
		},
		"a staying rival, another library and a failure leave no quorum": {
			replies: []Reply{grant(5), heldBy(6), heldBy(9), otherLibrary(1), failure},
			want:    Finish,
		},
		"a minimum hold with a smaller value does not compete": {
			replies: []Reply{grant(5), grant(5), heldBy(6), otherLibrary(1), minHoldOf(4)},
			want:    Lead,
		},
		"only other libraries have keys": {
			replies: []Reply{grant(5), grant(5), otherLibrary(1), otherLibrary(2), noKey},
			want:    MakeWay,
		},
		"an equal value is not smaller": {
			replies: []Reply{grant(5), grant(5), heldBy(5), heldBy(6), heldBy(6)},
			want:    Lead,
		},

		// Readers may mistake a writer that has more masters for the holder, and give up. Such a
		// writer must try again, or neither would get the lock.
		"we outnumber the readers": {
			replies: []Reply{grant(5), grant(5), heldByReaders, otherLibrary(1), failure},
			want:    MakeWay,
		},
		"we only tie with the readers": {
			replies: []Reply{grant(5), heldByReaders, failure, failure, heldBy(6)},
			want:    Finish,
		},
		"the last master could only tie us with the readers": {
			replies: []Reply{grant(5), heldByReaders, heldByReaders, failure},
			want:    Finish,
		},
		"the last master may let us outnumber the readers": {
			replies: []Reply{grant(5), heldByReaders, failure, failure},
			want:    MakeWay,
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			b := plainBallot(transport.OpAcquire, tt.replies...)

			assert.Equal(t, tt.want, NextMove(b, standing))
		})
	}
}

func TestNextMoveLetsOnlyAWriterOutnumberTheReaders(t *testing.T) {
	reader := transport.Request{Shared: true}
	b := countReplies(reader, NoChoice{}, grant(5), grant(5), heldByReaders, otherLibrary(1), failure)

	assert.Equal(t, Finish, NextMove(b, Standing{Value: ourValue, Rivals: noRivalStays}))
}

// We have the smallest value in this split vote, so we lead until a limit is reached. Slow means that
// the attempt has used up too much of its lease, and Overdue that the caller's maximum wait has
// elapsed.
func TestNextMoveBoundsTheRounds(t *testing.T) {
	tests := map[string]struct {
		standing Standing
		want     Move
	}{
		"the attempt has a round left": {
			standing: Standing{AttemptRounds: maxLeadRounds - 1},
			want:     Lead,
		},
		"the attempt has no round left": {
			standing: Standing{AttemptRounds: maxLeadRounds},
			want:     MakeWay,
		},
		"the attempt is slow": {
			standing: Standing{Slow: true},
			want:     MakeWay,
		},
		"the contest has a round left": {
			standing: Standing{ContestRounds: MaxContestRounds - 1},
			want:     Lead,
		},
		"the contest has no round left": {
			standing: Standing{ContestRounds: MaxContestRounds},
			want:     Finish,
		},
		"an overdue contest has a round left": {
			standing: Standing{Overdue: true, ContestRounds: 2 * maxLeadRounds},
			want:     Lead,
		},
		"an overdue contest has no round left": {
			standing: Standing{Overdue: true, ContestRounds: 2*maxLeadRounds + 1},
			want:     Finish,
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			standing := tt.standing
			standing.Value, standing.Rivals = ourValue, noRivalStays
			splitVote := plainBallot(transport.OpAcquire, grant(5), grant(5), heldBy(6), heldBy(6), heldBy(7))

			assert.Equal(t, tt.want, NextMove(splitVote, standing))
		})
	}
}

// The grants have different tokens, so neither ballot is won. With three free masters, however, the
// reader has no writer left to compete with, and only needs to confirm a token.
func TestNextReaderMoveEndsTheContestOnceAQuorumIsFree(t *testing.T) {
	standing := Standing{Value: ourValue, Rivals: noRivalStays}
	threeFree := countReplies(transport.Request{}, new(TokenChoice), grant(5), grant(6), grant(7), heldBy(6), heldBy(6))
	twoFree := countReplies(transport.Request{}, new(TokenChoice), grant(5), grant(6), heldBy(6), heldBy(6), heldBy(7))

	assert.Equal(t, Finish, NextReaderMove(threeFree, standing))
	assert.Equal(t, Lead, NextReaderMove(twoFree, standing))
}

// A waiter may have seen the failed attempt's keys on a quorum, and gone to sleep.
func TestRollbackWakesUnlessAnotherClientWillDoSo(t *testing.T) {
	tests := map[string]struct {
		replies                      []Reply
		timedOut                     bool
		wantNormally, wantIfCanceled bool
	}{
		"we cannot have had a quorum": {
			replies:        []Reply{grant(5), heldBy(1), heldBy(1), heldBy(2)},
			wantNormally:   false,
			wantIfCanceled: false,
		},
		"we are still competing": {
			replies:        []Reply{grant(5), grant(5), heldBy(1)},
			wantNormally:   false,
			wantIfCanceled: true,
		},
		"the round has timed out": {
			replies:        []Reply{grant(5), grant(5), heldBy(1)},
			timedOut:       true,
			wantNormally:   true,
			wantIfCanceled: true,
		},
		"a failed master may have completed our quorum": {
			replies:        []Reply{grant(5), grant(5), heldBy(1), heldBy(1), failure},
			wantNormally:   true,
			wantIfCanceled: true,
		},
		"we had a quorum": {
			replies:        []Reply{grant(5), grant(5), grant(5), heldBy(1)},
			wantNormally:   true,
			wantIfCanceled: true,
		},
		"there is no rival": {
			replies:        []Reply{grant(5), grant(5), noKey},
			wantNormally:   true,
			wantIfCanceled: true,
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			b := plainBallot(transport.OpAcquire, tt.replies...)
			b.TimedOut = tt.timedOut
			const notCanceled, canceled = false, true

			assert.Equal(t, tt.wantNormally, RollbackWakes(b, notCanceled), "not canceled")
			assert.Equal(t, tt.wantIfCanceled, RollbackWakes(b, canceled), "canceled")
		})
	}
}
