package check

import (
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock"
)

// at makes an event, in seconds.
func at(second int, client string, kind chaos.Kind, token redlock.Token) chaos.Event {
	return chaos.Event{At: time.Duration(second) * time.Second, Actor: client, Kind: kind, Token: token}
}

func TestJudgeCountsTokenFaults(t *testing.T) {
	for _, test := range []struct {
		name    string
		history chaos.History
		want    int
	}{
		{"one after the other", chaos.History{
			at(0, "1", chaos.Asked, 0), at(1, "1", chaos.Acquired, 3), at(2, "2", chaos.Asked, 0), at(3, "2", chaos.Acquired, 4)}, 0},
		{"equal tokens of overlapping grants", chaos.History{
			at(0, "1", chaos.Asked, 0), at(0, "2", chaos.Asked, 0), at(1, "1", chaos.Acquired, 3), at(2, "2", chaos.Acquired, 3)}, 1},
		{"smaller than an earlier token", chaos.History{
			at(0, "1", chaos.Asked, 0), at(1, "1", chaos.Acquired, 3), at(2, "2", chaos.Asked, 0), at(3, "2", chaos.Acquired, 2)}, 1},
		{"smaller than the token of an overlapping grant", chaos.History{
			at(0, "1", chaos.Asked, 0), at(0, "2", chaos.Asked, 0), at(1, "1", chaos.Acquired, 3), at(2, "2", chaos.Acquired, 2)}, 0},
		{"smaller than a token from between two requests of the client", chaos.History{
			at(0, "2", chaos.Asked, 0), at(1, "2", chaos.Denied, 0), at(2, "1", chaos.Asked, 0), at(3, "1", chaos.Acquired, 3),
			at(4, "2", chaos.Asked, 0), at(5, "2", chaos.Acquired, 2)}, 1},
		{"smaller than the client's own earlier token", chaos.History{
			at(0, "0", chaos.Asked, 0), at(0, "1", chaos.Asked, 0), at(1, "1", chaos.Acquired, 3), at(2, "1", chaos.Left, 0),
			at(3, "1", chaos.Asked, 0), at(4, "1", chaos.Acquired, 2)}, 1},
		{"smaller than a token that overlaps the client's second request", chaos.History{
			at(0, "2", chaos.Asked, 0), at(1, "2", chaos.Denied, 0), at(2, "1", chaos.Asked, 0), at(3, "2", chaos.Asked, 0),
			at(4, "1", chaos.Acquired, 3), at(5, "2", chaos.Acquired, 2)}, 0},
		{"equal to a token before the last one", chaos.History{
			at(0, "1", chaos.Acquired, 3), at(1, "2", chaos.Acquired, 4), at(2, "3", chaos.Acquired, 3)}, 1},
		{"smaller, but no request was recorded", chaos.History{at(0, "1", chaos.Acquired, 3), at(1, "2", chaos.Acquired, 2)}, 0},
		{"a holder uses its token", chaos.History{at(0, "1", chaos.Acquired, 3), at(1, "1", chaos.Read, 3)}, 0},
		{"a scheme without tokens", chaos.History{
			at(0, "1", chaos.Asked, 0), at(1, "1", chaos.Acquired, 0), at(2, "2", chaos.Asked, 0), at(3, "2", chaos.Acquired, 0)}, 0},
	} {
		v := Judge(test.history, Criteria{Guard: chaos.GuardCAS, Reached: true})
		if v.TokenFaults != test.want || v.Outcome != chaos.Holds {
			t.Errorf("%s: %d faults, %s, want %d and %s", test.name, v.TokenFaults, v.Outcome, test.want, chaos.Holds)
		}
	}
}

func TestFalseRejectionsCountsRefusedTokensThatWereNotStale(t *testing.T) {
	for _, test := range []struct {
		name    string
		history chaos.History
		want    int
	}{
		{"superseded by a write", chaos.History{at(0, "2", chaos.Wrote, 2), at(1, "1", chaos.Refused, 1)}, 0},
		{"superseded by a read", chaos.History{at(0, "2", chaos.Read, 2), at(1, "1", chaos.Refused, 1)}, 0},
		{"superseded before a late read", chaos.History{at(0, "2", chaos.Wrote, 2), at(1, "1", chaos.Read, 1), at(2, "1", chaos.Refused, 1)}, 0},
		{"the largest token", chaos.History{at(0, "1", chaos.Read, 1), at(1, "1", chaos.Refused, 1)}, 1},
		{"the first operation", chaos.History{at(1, "1", chaos.Refused, 1)}, 1},
		{"a larger token was refused, too", chaos.History{at(0, "2", chaos.Refused, 2), at(1, "1", chaos.Refused, 1)}, 2},
	} {
		if got := FalseRejections(test.history); got != test.want {
			t.Errorf("%s: %d, want %d", test.name, got, test.want)
		}
	}
}

func TestJudgeComparesTokensOnlyWithinASlotAndLetsReadersShareOne(t *testing.T) {
	writer := at(1, "1", chaos.Acquired, 3)
	reader, inOtherSlot := writer, writer
	reader.Reader, inOtherSlot.Slot = true, 1
	for _, test := range []struct {
		name          string
		first, second chaos.Event
		want          int
	}{
		{"two readers", reader, reader, 0},
		{"a writer after a reader", reader, writer, 1},
		{"a reader after a writer", writer, reader, 1},
		{"two slots", writer, inOtherSlot, 0},
		{"one slot", inOtherSlot, inOtherSlot, 1},
	} {
		test.second.Actor = "2"
		if got := tokenFaults(chaos.History{test.first, test.second}); got != test.want {
			t.Errorf("%s with one token: %d faults, want %d", test.name, got, test.want)
		}
	}
}
