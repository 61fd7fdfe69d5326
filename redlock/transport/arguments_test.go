package transport

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// commandFor returns the script call for a batch as text, from the number of keys on. Each request
// is for the lock "a" with the value "v", unless it has a name.
func commandFor(requests ...Request) string {
	masters, batch := new(Masters), unsentBatch(requests...)
	for _, call := range batch {
		if call.Value = "v"; call.Name == "" {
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
	const counted, waiting = "2|a|{a}:fence|v|", "2|a|{a}:wait|v|"
	const reading = "4|a|{a}:fence|{a}:wait|{a}:fence:shared|v|"
	const slotKeys = "{a}:wait|a|{a}:fence|{a}:slot:1|{a}:slot:1:fence|v|"
	reader := Kind{Shared: true}
	for _, c := range []struct {
		request Request
		want    string
	}{
		{Request{Op: OpAcquire, Token: 7, TTL: second, Retention: time.Minute}, counted + "7|1000|60000|time"},
		{Request{Op: OpAcquire, Token: 7, TTL: second, Ticket: "t"}, counted + "acquire 7 ticket=t|1000|0|time"},
		{Request{Op: OpConfirm, Token: 7}, counted + "confirm 7|0|0|"},
		{Request{Op: OpExtend, Token: 7, TTL: second, Short: true, Uptime: true}, counted + "extend 7 short|1000|0|uptime"},
		{Request{Op: OpRepair, Token: 7, TTL: second}, counted + "repair 7|1000|0|"},
		{Request{Op: OpAcquire, Token: 7, Retention: second, Strict: true}, "2|a|quorumlock:243:fence|v|acquire 7 strict|0|0|time"},

		{Request{Op: OpRelease}, waiting + "release"},
		{Request{Op: OpRelease, Wake: true}, waiting + "release wake"},
		{Request{Op: OpRelease, Wake: true, Announce: true}, waiting + "release wake announce"},
		{Request{Op: OpRelease, Wake: true, Announce: true, Yield: true}, waiting + "release wake announce yield"},
		{Request{Op: OpRelease, Wake: true, Ticket: "t", Lapsed: true}, waiting + "release ticket=t wake"},
		{Request{Op: OpRelease, Keep: second}, waiting + "release wake keep=1000"},
		{Request{Op: OpRelease, Keep: second, Wake: true, Announce: true}, waiting + "release wake keep=1000"},
		{RevokeRequest(Kind{}, "a", "v", false), waiting + "revoke wake announce"},
		{RevokeRequest(Kind{}, "a", "v", true), waiting + "revoke wake announce finished"},

		{WaitRequest(Kind{}, "a", "v"), waiting + "wait"},
		{Request{Op: OpWait, TTL: second, Token: 9}, waiting + "wait limit=1000 time=9"},
		{LeaveRequest(Kind{}, "a", "v", false), waiting + "leave"},
		{LeaveRequest(Kind{}, "a", "v", true), waiting + "leave wake announce"},

		{Request{Op: OpSkip, Kind: reader, Token: 7, Bound: 9}, reading + "skip 7 reader bound=9 keys=3|0|0|"},
		{
			Request{Op: OpAcquire, Kind: reader, Token: 7, Joins: true, Uptime: true, MinUptime: 3 * second},
			reading + "acquire 7 reader joins min_uptime=3 keys=3|0|0|uptime",
		},
		{Request{Op: OpRelease, Kind: reader}, "4|a|{a}:wait|{a}:wait|{a}:fence:shared|v|release reader keys=3|||"},
		{
			Request{Op: OpAcquire, Kind: Kind{Slots: 2, Slot: 1}, AnySlot: true, Token: 7},
			"7|a|{a}:fence|" + slotKeys + "acquire 7 slots=2 slot=1 any_slot keys=3|0|0|time",
		},
		{Request{Op: OpRelease, Kind: Kind{Slots: 2}}, "7|a|{a}:wait|" + slotKeys + "release slots=2 slot=0 keys=3"},
	} {
		if got := commandFor(c.request); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}

func TestScriptCommandGivesEachRequestItsOwnLifetimes(t *testing.T) {
	extension := func(ttl, retention time.Duration) Request {
		return Request{Op: OpExtend, Token: 7, TTL: ttl * time.Millisecond, Retention: retention * time.Millisecond}
	}
	_, got, _ := strings.Cut(commandFor(Request{Op: OpRelease}, extension(1, 5), extension(2, 5), extension(2, 6), extension(1, 5)), "|v|")
	const want = "release|v|extend 7|v|extend 7 lease=2 retention=5|v|extend 7 lease=2 retention=6|v|extend 7|1|5|"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestScriptCommandGivesTheIndexOfEachRequestsExtraKeys(t *testing.T) {
	reader := func(name string) Request { return Request{Op: OpRelease, Name: name, Kind: Kind{Shared: true}} }
	const want = "10|a|{a}:wait|b|{b}:wait|c|{c}:wait|{a}:wait|{a}:fence:shared|{c}:wait|{c}:fence:shared|" +
		"v|release reader keys=7|v|release|v|release reader keys=9|||"
	if got := commandFor(reader("a"), Request{Op: OpRelease, Name: "b"}, reader("c")); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestRequestNamesTheKeysThatTheScriptGets(t *testing.T) {
	for counter, r := range map[string]Request{
		"{a}:fence":            {Op: OpRelease},
		"{a}:slot:1:fence":     {Op: OpAcquire, Kind: Kind{Slots: 2, Slot: 1, OnlySlot: true}},
		"quorumlock:243:fence": {Op: OpExtend, Strict: true},
	} {
		r.Name = "a"
		if new(Masters).prepare(&r); r.Counter() != counter || r.Waiters() != "{a}:wait" {
			t.Errorf("%v: the keys are %q and %q, want the counter %q", r.Op, r.Counter(), r.Waiters(), counter)
		}
	}
}
