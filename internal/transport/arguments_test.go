package transport

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// A scriptInput is what the script receives for a batch; see scripts/batch.lua.
type scriptInput struct {
	keys []string

	// args has each request's value and action. If the batch has a token or a reader, three more
	// follow: the default TTL and retention in milliseconds, and what the reply's footer must report.
	args []string
}

// inputFor returns the script's input for a batch. Each request has the value "v", and is for the
// lock "a" unless it has a name.
func inputFor(requests ...Request) scriptInput {
	masters, batch := new(Masters), unsentBatch(requests...)
	for _, call := range batch {
		call.Value = "v"
		call.Name = cmp.Or(call.Name, "a")
		masters.prepare(call.Request)
	}

	keys, args := keysAndArgs(batch)
	return scriptInput{keys: keys, args: args}
}

func TestScriptCommandHasTheKeysAndFieldsOfARequest(t *testing.T) {
	const finished, wake = true, true
	var (
		lockAndCounter  = []string{"a", "{a}:fence"}
		lockAndWaitList = []string{"a", "{a}:wait"}

		// These extra keys follow the first two, so the action locates them with "keys=3".
		readerKeys = []string{"{a}:wait", "{a}:fence:shared"}
		slotKeys   = []string{"{a}:wait", "a", "{a}:fence", "{a}:slot:1", "{a}:slot:1:fence"}
	)
	reader := Kind{Shared: true}

	tests := []struct {
		name     string
		request  Request
		wantKeys []string
		wantArgs []string
	}{
		{
			name:     "acquire",
			request:  Request{Op: OpAcquire, Token: 7, TTL: time.Second, Retention: time.Minute},
			wantKeys: lockAndCounter,
			wantArgs: []string{"v", "7", "1000", "60000", "time"}, // a plain acquire's action is just its token
		},
		{
			name:     "acquire with a ticket",
			request:  Request{Op: OpAcquire, Token: 7, TTL: time.Second, Ticket: "t"},
			wantKeys: lockAndCounter,
			wantArgs: []string{"v", "acquire 7 ticket=t", "1000", "0", "time"},
		},
		{
			name:     "confirm",
			request:  Request{Op: OpConfirm, Token: 7},
			wantKeys: lockAndCounter,
			wantArgs: []string{"v", "confirm 7", "0", "0", ""},
		},
		{
			name:     "extend",
			request:  Request{Op: OpExtend, Token: 7, TTL: time.Second, Short: true, Uptime: true},
			wantKeys: lockAndCounter,
			wantArgs: []string{"v", "extend 7 short", "1000", "0", "uptime"},
		},
		{
			name:     "repair",
			request:  Request{Op: OpRepair, Token: 7, TTL: time.Second},
			wantKeys: lockAndCounter,
			wantArgs: []string{"v", "repair 7", "1000", "0", ""},
		},

		{
			name:     "release",
			request:  Request{Op: OpRelease},
			wantKeys: lockAndWaitList,
			wantArgs: []string{"v", "release"},
		},
		{
			name:     "release and wake",
			request:  Request{Op: OpRelease, Wake: true},
			wantKeys: lockAndWaitList,
			wantArgs: []string{"v", "release wake"},
		},
		{
			name:     "release with a ticket",
			request:  Request{Op: OpRelease, Wake: true, Ticket: "t", Lapsed: true},
			wantKeys: lockAndWaitList,
			wantArgs: []string{"v", "release ticket=t wake"},
		},
		{
			name:     "minimum hold",
			request:  Request{Op: OpRelease, Keep: time.Second},
			wantKeys: lockAndWaitList,
			wantArgs: []string{"v", "release wake keep=1000"},
		},
		{
			name:     "revoke",
			request:  RevokeRequest(Kind{}, "a", "v", !finished),
			wantKeys: lockAndWaitList,
			wantArgs: []string{"v", "revoke wake"},
		},
		{
			name:     "revoke a finished holder",
			request:  RevokeRequest(Kind{}, "a", "v", finished),
			wantKeys: lockAndWaitList,
			wantArgs: []string{"v", "revoke wake finished"},
		},

		{
			name:     "wait",
			request:  WaitRequest(Kind{}, "a", "v"),
			wantKeys: lockAndWaitList,
			wantArgs: []string{"v", "wait"},
		},
		{
			name:     "wait with limits",
			request:  Request{Op: OpWait, TTL: time.Second, Token: 9},
			wantKeys: lockAndWaitList,
			wantArgs: []string{"v", "wait limit=1000 time=9"},
		},
		{
			name:     "leave",
			request:  LeaveRequest(Kind{}, "a", "v", !wake),
			wantKeys: lockAndWaitList,
			wantArgs: []string{"v", "leave"},
		},
		{
			name:     "leave and wake",
			request:  LeaveRequest(Kind{}, "a", "v", wake),
			wantKeys: lockAndWaitList,
			wantArgs: []string{"v", "leave wake"},
		},

		{
			name:     "reader skips",
			request:  Request{Op: OpSkip, Kind: reader, Token: 7, Bound: 9},
			wantKeys: slices.Concat(lockAndCounter, readerKeys),
			wantArgs: []string{"v", "skip 7 reader bound=9 keys=3", "0", "0", ""},
		},
		{
			name: "reader joins",
			request: Request{
				Op: OpAcquire, Kind: reader, Token: 7, Joins: true, Uptime: true, MinUptime: 3 * time.Second,
			},
			wantKeys: slices.Concat(lockAndCounter, readerKeys),
			wantArgs: []string{"v", "acquire 7 reader joins min_uptime=3 keys=3", "0", "0", "uptime"},
		},
		{
			name:     "reader releases",
			request:  Request{Op: OpRelease, Kind: reader},
			wantKeys: slices.Concat(lockAndWaitList, readerKeys),
			wantArgs: []string{"v", "release reader keys=3", "", "", ""},
		},
		{
			name:     "acquire any slot",
			request:  Request{Op: OpAcquire, Kind: Kind{Slots: 2, Slot: 1}, AnySlot: true, Token: 7},
			wantKeys: slices.Concat(lockAndCounter, slotKeys),
			wantArgs: []string{"v", "acquire 7 slots=2 slot=1 any_slot keys=3", "0", "0", "time"},
		},
		{
			name:     "release a slot",
			request:  Request{Op: OpRelease, Kind: Kind{Slots: 2}},
			wantKeys: slices.Concat(lockAndWaitList, slotKeys),
			wantArgs: []string{"v", "release slots=2 slot=0 keys=3"},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got := inputFor(tt.request)

			assert.Equal(t, tt.wantKeys, got.keys)
			assert.Equal(t, tt.wantArgs, got.args)
		})
	}
}

func TestScriptCommandGivesEachRequestItsOwnLifetimes(t *testing.T) {
	got := inputFor(
		Request{Op: OpRelease},
		Request{Op: OpExtend, Token: 7, TTL: 1 * time.Millisecond, Retention: 5 * time.Millisecond},
		Request{Op: OpExtend, Token: 7, TTL: 2 * time.Millisecond, Retention: 5 * time.Millisecond},
		Request{Op: OpExtend, Token: 7, TTL: 2 * time.Millisecond, Retention: 6 * time.Millisecond},
		Request{Op: OpExtend, Token: 7, TTL: 1 * time.Millisecond, Retention: 5 * time.Millisecond},
	)

	// The first extension's lifetimes are the batch's default, so only those that differ are spelled out.
	want := []string{
		"v", "release",
		"v", "extend 7",
		"v", "extend 7 lease=2 retention=5",
		"v", "extend 7 lease=2 retention=6",
		"v", "extend 7",
		"1", "5", "", // the default TTL and retention, and no footer
	}
	assert.Equal(t, want, got.args)
}

func TestScriptCommandGivesTheIndexOfEachRequestsExtraKeys(t *testing.T) {
	reader := func(name string) Request { return Request{Op: OpRelease, Name: name, Shared: true} }

	got := inputFor(reader("a"), Request{Op: OpRelease, Name: "b"}, reader("c"))

	wantKeys := []string{
		"a", "{a}:wait",
		"b", "{b}:wait",
		"c", "{c}:wait",
		"{a}:wait", "{a}:fence:shared", // from index 7, because Lua counts from 1
		"{c}:wait", "{c}:fence:shared", // from index 9
	}
	wantArgs := []string{
		"v", "release reader keys=7",
		"v", "release",
		"v", "release reader keys=9",
		"", "", "", // no TTL, retention or footer
	}
	assert.Equal(t, wantKeys, got.keys)
	assert.Equal(t, wantArgs, got.args)
}

func TestRequestNamesTheKeysThatTheScriptGets(t *testing.T) {
	tests := []struct {
		name        string
		request     Request
		wantCounter string
	}{
		{name: "ordinary lock", request: Request{Op: OpRelease, Name: "a"}, wantCounter: "{a}:fence"},
		{
			name:        "a slot has its own counter",
			request:     Request{Op: OpAcquire, Name: "a", Kind: Kind{Slots: 2, Slot: 1, OnlySlot: true}},
			wantCounter: "{a}:slot:1:fence",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			new(Masters).prepare(&tt.request)

			assert.Equal(t, tt.wantCounter, tt.request.Counter())
			assert.Equal(t, "{a}:wait", tt.request.Waiters())
		})
	}
}
