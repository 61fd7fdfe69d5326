package transport

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// commandFor returns the arguments of a batch's script call, separated by "|". They are the number of
// keys, the keys, and each request's value and action. If a request needs them, the TTL and retention
// in milliseconds follow, and then what the reply's footer must report.
//
// Each request has the value "v", and is for the lock "a" unless it has a name.
func commandFor(requests ...Request) string {
	masters, batch := new(Masters), unsentBatch(requests...)
	for _, call := range batch {
		call.Value = "v"
		if call.Name == "" {
			call.Name = "a"
		}
		masters.prepare(call.Request)
	}

	var words []string
	for _, arg := range scriptCommand(batch, false)[2:] {
		words = append(words, fmt.Sprint(arg))
	}
	return strings.Join(words, "|")
}

func TestScriptCommandHasTheKeysAndFieldsOfARequest(t *testing.T) {
	const second = time.Second
	const ( // the start of the command, up to the action
		counted = "2|a|{a}:fence|v|"
		waiting = "2|a|{a}:wait|v|"
		reading = "4|a|{a}:fence|{a}:wait|{a}:fence:shared|v|"
	)
	const slotKeys = "{a}:wait|a|{a}:fence|{a}:slot:1|{a}:slot:1:fence|v|"
	reader := Kind{Shared: true}

	tests := []struct {
		name    string
		request Request
		want    string
	}{
		{
			name:    "acquire",
			request: Request{Op: OpAcquire, Token: 7, TTL: second, Retention: time.Minute},
			want:    counted + "7|1000|60000|time",
		},
		{
			name:    "acquire with a ticket",
			request: Request{Op: OpAcquire, Token: 7, TTL: second, Ticket: "t"},
			want:    counted + "acquire 7 ticket=t|1000|0|time",
		},
		{name: "confirm", request: Request{Op: OpConfirm, Token: 7}, want: counted + "confirm 7|0|0|"},
		{
			name:    "extend",
			request: Request{Op: OpExtend, Token: 7, TTL: second, Short: true, Uptime: true},
			want:    counted + "extend 7 short|1000|0|uptime",
		},
		{name: "repair", request: Request{Op: OpRepair, Token: 7, TTL: second}, want: counted + "repair 7|1000|0|"},
		{
			name:    "acquire in strict mode",
			request: Request{Op: OpAcquire, Token: 7, Retention: second, Strict: true},
			want:    "2|a|quorumlock:243:fence|v|acquire 7 strict|0|0|time",
		},

		{name: "release", request: Request{Op: OpRelease}, want: waiting + "release"},
		{name: "release and wake", request: Request{Op: OpRelease, Wake: true}, want: waiting + "release wake"},
		{
			name:    "release and announce",
			request: Request{Op: OpRelease, Wake: true, Announce: true},
			want:    waiting + "release wake announce",
		},
		{
			name:    "release and yield",
			request: Request{Op: OpRelease, Wake: true, Announce: true, Yield: true},
			want:    waiting + "release wake announce yield",
		},
		{
			name:    "release with a ticket",
			request: Request{Op: OpRelease, Wake: true, Ticket: "t", Lapsed: true},
			want:    waiting + "release ticket=t wake",
		},
		{name: "minimum hold", request: Request{Op: OpRelease, Keep: second}, want: waiting + "release wake keep=1000"},
		{
			name:    "minimum hold does not announce",
			request: Request{Op: OpRelease, Keep: second, Wake: true, Announce: true},
			want:    waiting + "release wake keep=1000",
		},
		{name: "revoke", request: RevokeRequest(Kind{}, "a", "v", false), want: waiting + "revoke wake announce"},
		{
			name:    "revoke a finished holder",
			request: RevokeRequest(Kind{}, "a", "v", true),
			want:    waiting + "revoke wake announce finished",
		},

		{name: "wait", request: WaitRequest(Kind{}, "a", "v"), want: waiting + "wait"},
		{
			name:    "wait with limits",
			request: Request{Op: OpWait, TTL: second, Token: 9},
			want:    waiting + "wait limit=1000 time=9",
		},
		{name: "leave", request: LeaveRequest(Kind{}, "a", "v", false), want: waiting + "leave"},
		{name: "leave and wake", request: LeaveRequest(Kind{}, "a", "v", true), want: waiting + "leave wake announce"},

		{
			name:    "reader skips",
			request: Request{Op: OpSkip, Kind: reader, Token: 7, Bound: 9},
			want:    reading + "skip 7 reader bound=9 keys=3|0|0|",
		},
		{
			name:    "reader joins",
			request: Request{Op: OpAcquire, Kind: reader, Token: 7, Joins: true, Uptime: true, MinUptime: 3 * second},
			want:    reading + "acquire 7 reader joins min_uptime=3 keys=3|0|0|uptime",
		},
		{
			name:    "reader releases",
			request: Request{Op: OpRelease, Kind: reader},
			want:    "4|a|{a}:wait|{a}:wait|{a}:fence:shared|v|release reader keys=3|||",
		},
		{
			name:    "acquire any slot",
			request: Request{Op: OpAcquire, Kind: Kind{Slots: 2, Slot: 1}, AnySlot: true, Token: 7},
			want:    "7|a|{a}:fence|" + slotKeys + "acquire 7 slots=2 slot=1 any_slot keys=3|0|0|time",
		},
		{
			name:    "release a slot",
			request: Request{Op: OpRelease, Kind: Kind{Slots: 2}},
			want:    "7|a|{a}:wait|" + slotKeys + "release slots=2 slot=0 keys=3",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.want, commandFor(tt.request))
		})
	}
}

func TestScriptCommandGivesEachRequestItsOwnLifetimes(t *testing.T) {
	extension := func(ttl, retention time.Duration) Request {
		return Request{Op: OpExtend, Token: 7, TTL: ttl * time.Millisecond, Retention: retention * time.Millisecond}
	}

	command := commandFor(Request{Op: OpRelease}, extension(1, 5), extension(2, 5), extension(2, 6), extension(1, 5))

	// The first extension's lifetimes are the batch's default, so only those that differ are spelled out.
	const want = "release|v|extend 7|v|extend 7 lease=2 retention=5|v|extend 7 lease=2 retention=6|v|extend 7|1|5|"
	_, afterKeys, _ := strings.Cut(command, "|v|")
	assert.Equal(t, want, afterKeys)
}

func TestScriptCommandGivesTheIndexOfEachRequestsExtraKeys(t *testing.T) {
	reader := func(name string) Request { return Request{Op: OpRelease, Name: name, Kind: Kind{Shared: true}} }

	command := commandFor(reader("a"), Request{Op: OpRelease, Name: "b"}, reader("c"))

	const want = "10|a|{a}:wait|b|{b}:wait|c|{c}:wait|{a}:wait|{a}:fence:shared|{c}:wait|{c}:fence:shared|" +
		"v|release reader keys=7|v|release|v|release reader keys=9|||"
	assert.Equal(t, want, command)
}

func TestRequestNamesTheKeysThatTheScriptGets(t *testing.T) {
	for counter, r := range map[string]Request{
		"{a}:fence":            {Op: OpRelease},
		"{a}:slot:1:fence":     {Op: OpAcquire, Kind: Kind{Slots: 2, Slot: 1, OnlySlot: true}},
		"quorumlock:243:fence": {Op: OpExtend, Strict: true},
	} {
		r.Name = "a"

		new(Masters).prepare(&r)

		assert.Equal(t, counter, r.Counter(), "%v", r.Op)
		assert.Equal(t, "{a}:wait", r.Waiters(), "%v", r.Op)
	}
}
