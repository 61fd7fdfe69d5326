package transport

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// A reply has one line per request, in one of these forms (see scripts/batch.lua):
//
//	<token>                        done
//	A<counter>                     the counter is ahead
//	E<message>                     an error
//	G                              the key is gone
//	H<milliseconds> <holder>       held by another client
//	S<slot>\t<holders>\t<line>     the offered slot or -1, and each slot's holder
//
// The footer, such as "5 6 7", has the server's time in seconds and microseconds, and its uptime.
// A reply takes from the footer only what its request needs.
func TestParseReadsEachFieldOfAReply(t *testing.T) {
	anySlot := Request{Slots: 2, AnySlot: true}
	malformed := Reply{Err: errMalformed}

	tests := []struct {
		name    string
		request Request
		text    string
		want    Reply
	}{
		{
			name:    "token and time",
			request: Request{Op: OpAcquire},
			text:    "17\n5 6 7",
			want:    Reply{Status: Done, Token: 17, Time: 5_000_006},
		},
		{
			name:    "token and uptime",
			request: Request{Op: OpExtend, Uptime: true},
			text:    "17\n5 6 7",
			want:    Reply{Status: Done, Token: 17, Uptime: 7 * time.Second},
		},
		{
			name:    "error",
			request: Request{Op: OpAcquire, Uptime: true},
			text:    "EOOM\n5 6 7",
			want:    Reply{Err: scriptError("OOM")},
		},
		{name: "ahead", request: Request{Op: OpConfirm}, text: "A18", want: Reply{Status: Ahead, Token: 18}},
		{name: "gone", request: Request{Op: OpExtend}, text: "G", want: Reply{Status: Gone}},
		{
			name:    "held",
			request: Request{Op: OpWait},
			text:    "H250 a rival",
			want:    Reply{Status: Held, Holder: "a rival", Quiet: 250 * time.Millisecond},
		},

		{
			name:    "free slot",
			request: anySlot,
			text:    "S0\t\trival\t19\n0 0 0",
			want:    Reply{Status: Done, Token: 19, Survey: &Survey{Offered: 0, Holders: []string{"", "rival"}}},
		},
		{
			name:    "no free slot",
			request: anySlot,
			text:    "S-1\tx\ty\tH0 x\n0 0 0",
			want:    Reply{Status: Held, Holder: "x", Survey: &Survey{Offered: -1, Holders: []string{"x", "y"}}},
		},
		{name: "unrequested survey", request: Request{Op: OpExtend}, text: "S-1\t17", want: malformed},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			batch := unsentBatch(tt.request)

			parse(tt.text, batch)

			assert.Equal(t, tt.want, batch[0].Reply)
		})
	}
}

func TestHandedOverIsTrueUnlessTheCounterIsZero(t *testing.T) {
	assert.False(t, Reply{Token: 0}.HandedOver())
	assert.True(t, Reply{Token: 1}.HandedOver())
}

func TestStringNamesKnownAndUnknownValues(t *testing.T) {
	const lastOp, lastStatus = OpLook, Ahead

	assert.Equal(t, "look", OpLook.String())
	assert.Equal(t, "Op(11)", (lastOp + 1).String())

	assert.Equal(t, "ahead", Ahead.String())
	assert.Equal(t, "Status(5)", (lastStatus + 1).String())
}
