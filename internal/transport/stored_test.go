package transport_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// These tests read the texts that masters store. Other versions of the client read them too.

// A ticket is a waiter's entry in a lock's wait list.
//
// It has 16 digits for the time at which the wait began, a 0 if the waiter is a reader, any
// reservation in milliseconds, and then a dash and the channel.
func TestTicketKeepsItsFields(t *testing.T) {
	const since, ms = 1_700_000_000_000_000, time.Millisecond
	tests := []struct {
		name         string
		ticket, text string
		since        int64
		reservation  time.Duration
		reads        bool
	}{
		{name: "plain", ticket: transport.Ticket(42, "c"), text: "0000000000000042-c", since: 42},
		{
			name:        "with a reservation",
			ticket:      transport.ReservingTicket(since, 250*ms, "c"),
			text:        "1700000000000000250-c",
			since:       since,
			reservation: 250 * ms,
		},
		{
			name:        "reader",
			ticket:      transport.ReadingTicket(since, 250*ms, "c"),
			text:        "17000000000000000250-c",
			since:       since,
			reservation: 250 * ms,
			reads:       true,
		},
		{name: "no channel", ticket: "0000000000000042", text: "0000000000000042", since: 42},
		{name: "empty"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.text, tt.ticket)
			assert.Equal(t, tt.since, transport.Since(tt.ticket))
			assert.Equal(t, tt.reservation, transport.ReservationOf(tt.ticket))
			assert.Equal(t, tt.reads, transport.Reads(tt.ticket))
		})
	}
}

func TestParseReadersReadsWhatStringWrites(t *testing.T) {
	const text = "shared\n" +
		"7 1000\n" + // the token and the gate
		"+first\t3000\n" + // a marked reader and its expiry
		"second\t2000"
	want := transport.Readers{Token: 7, Gate: time.UnixMilli(1000), Entries: []transport.Reader{
		{Value: "first", End: time.UnixMilli(3000), Marked: true},
		{Value: "second", End: time.UnixMilli(2000)},
	}}

	got, ok := transport.ParseReaders(text)

	require.True(t, ok)
	assert.Equal(t, want, got)
	assert.Equal(t, text, got.String())
}

func TestParseReadersRefusesOtherValues(t *testing.T) {
	tests := []struct {
		name  string
		value string
	}{
		{name: "a writer's value", value: "a writer"},
		{name: "no token", value: "shared"},
		{name: "token is not a number", value: "shared\nx 1000"},
		{name: "reader without an expiry", value: "shared\n7 1000\nfirst"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			_, ok := transport.ParseReaders(tt.value)

			assert.False(t, ok)
		})
	}
}

// The stored text is a token, a space, and the value of the holder that the token belongs to.
func TestNotedTokenCountsOnlyForItsHolder(t *testing.T) {
	const holder = "our value"

	assert.Equal(t, transport.Token(7), transport.NotedToken("7 our value", holder))
	assert.Zero(t, transport.NotedToken("7 another value", holder))
	assert.Zero(t, transport.NotedToken("x our value", holder))
	assert.Zero(t, transport.NotedToken("", holder))
}

// Lua's numbers are floats, so the script accepts only whole numbers from 0 to 2^53 - 1.
func TestParseCounterAcceptsOnlyWhatTheScriptAccepts(t *testing.T) {
	largest, err := transport.ParseCounter("9007199254740991")
	require.NoError(t, err)
	assert.Equal(t, transport.Token(1<<53-1), largest)

	for _, text := range []string{"9007199254740992", "-1", "1.5", ""} {
		_, err := transport.ParseCounter(text)
		assert.Equal(t, transport.CauseBadCounter, transport.CauseOf(err), "%q gives the error %v", text, err)
	}
}

func TestIsWaitersKeyNeedsTheTagAndTheSuffix(t *testing.T) {
	assert.True(t, transport.IsWaitersKey("{a}:wait"))
	assert.True(t, transport.IsWaitersKey("a{b}c:wait"))
	assert.False(t, transport.IsWaitersKey("a:wait"))
	assert.False(t, transport.IsWaitersKey("{a}:fence"))
}
