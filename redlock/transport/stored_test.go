package transport_test

import (
	"reflect"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// These tests read the texts that masters store. Other versions of the client read them too.

func TestTicketKeepsItsFields(t *testing.T) {
	const since, ms = 1_700_000_000_000_000, time.Millisecond
	for _, c := range []struct {
		ticket, text string
		since        int64
		reservation  time.Duration
		reads        bool
	}{
		{transport.Ticket(42, "c"), "0000000000000042-c", 42, 0, false},
		{transport.ReservingTicket(since, 250*ms, "c"), "1700000000000000250-c", since, 250 * ms, false},
		{transport.ReadingTicket(since, 250*ms, "c"), "17000000000000000250-c", since, 250 * ms, true},
		{"0000000000000042", "0000000000000042", 42, 0, false},
		{},
	} {
		since, reservation, reads := transport.Since(c.ticket), transport.ReservationOf(c.ticket), transport.Reads(c.ticket)
		if c.ticket != c.text || since != c.since || reservation != c.reservation || reads != c.reads {
			t.Errorf("%q has %d, %v and %t, want %+v", c.ticket, since, reservation, reads, c)
		}
	}
}

func TestParseReadersReadsWhatStringWrites(t *testing.T) {
	const text = "shared\n7 1000\n+first\t3000\nsecond\t2000"
	want := transport.Readers{Token: 7, Gate: time.UnixMilli(1000), Entries: []transport.Reader{
		{Value: "first", End: time.UnixMilli(3000), Marked: true}, {Value: "second", End: time.UnixMilli(2000)},
	}}
	if got, ok := transport.ParseReaders(text); !ok || !reflect.DeepEqual(got, want) || got.String() != text {
		t.Errorf("got %q and %t, want %q", got, ok, want)
	}
	for _, other := range []string{"a writer", "shared", "shared\nx 1000", "shared\n7 1000\nfirst"} {
		if _, ok := transport.ParseReaders(other); ok {
			t.Errorf("%q counts as a list of readers", other)
		}
	}
}

func TestNotedTokenCountsOnlyForItsHolder(t *testing.T) {
	for text, want := range map[string]transport.Token{"7 our value": 7, "7 another value": 0, "x our value": 0, "": 0} {
		if got := transport.NotedToken(text, "our value"); got != want {
			t.Errorf("%q: got %d, want %d", text, got, want)
		}
	}
}

func TestParseCounterAcceptsOnlyWhatTheScriptAccepts(t *testing.T) {
	if got, err := transport.ParseCounter("9007199254740991"); got != 1<<53-1 || err != nil {
		t.Errorf("the largest counter gives %d and %v", got, err)
	}
	for _, text := range []string{"9007199254740992", "-1", "1.5", ""} {
		if _, err := transport.ParseCounter(text); transport.CauseOf(err) != transport.CauseBadCounter {
			t.Errorf("%q gives the error %v", text, err)
		}
	}
}

func TestIsWaitersKeyNeedsTheTagAndTheSuffix(t *testing.T) {
	for key, want := range map[string]bool{"{a}:wait": true, "a{b}c:wait": true, "a:wait": false, "{a}:fence": false} {
		if got := transport.IsWaitersKey(key); got != want {
			t.Errorf("%q: got %t", key, got)
		}
	}
}
