package check

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// parseEvents reads events such as "2s 1 asks reader". Each duration is the time since the event before.
func parseEvents(t *testing.T, text string) (h chaos.History) {
	kinds := map[string]chaos.Kind{
		"asks": chaos.Asked, "gets": chaos.Acquired, "leaves": chaos.Left, "dies": chaos.Died, "stops": chaos.Began, "resumes": chaos.Ended,
		"quits": chaos.GaveUp,
	}
	shares := map[string]chaos.Share{"reader": {Reader: true}, "slot0": {Limit: 2}, "slot1": {Limit: 2, Slot: 1}}
	var now time.Duration
	for event := range strings.SplitSeq(text, ",") {
		words := append(strings.Fields(event), "")
		d, err := time.ParseDuration(words[0])
		testenv.NoError(t, err)
		now += d
		h = append(h, chaos.Event{At: now, Actor: words[1], Kind: kinds[words[2]], Share: shares[words[3]]})
	}
	return h
}

func TestProgressFailsExactlyAtItsBounds(t *testing.T) {
	const (
		waits   = "0 1 gets, 0 2 asks"
		pass    = ", 2s 1 leaves, 0 1 asks, 0 1 gets"
		readers = "0 1 gets reader, 0 2 asks reader"
		second  = time.Second
	)
	passAfter := func(d string) string { return ", " + d + " 1 leaves, 0 1 asks, 0 1 gets" }
	fivePasses := strings.Repeat(pass, 5)
	sixReaders := strings.Repeat(", 2s 1 leaves, 0 1 asks reader, 0 1 gets reader", 6)
	for _, c := range []struct {
		events string
		want   chaos.Kind
		at     time.Duration
	}{
		{waits, "", 0},
		{waits + ", 5s 1 leaves", chaos.Idle, 6 * second},
		{waits + ", 5s 1 leaves, 1s 2 gets", "", 0},
		{waits + ", 5s 1 dies", chaos.Idle, 9 * second},
		{waits + ", 5s 1 stops", chaos.Idle, 9 * second},
		{waits + ", 0 2 dies, 5s 1 leaves", "", 0},
		{"0 2 asks, 0 2 stops, 9s 2 resumes", chaos.Idle, 13 * second},
		{"0 2 asks, 0 A stops", chaos.Idle, second},
		{"0 2 asks, 0 A stops, 0 B stops, 9s B resumes", chaos.Idle, 13 * second},
		{"0 2 asks, 0 A stops, 0 A stops", chaos.Idle, second},
		{"0 2 asks, 0 A stops, 0 A stops, 0 B stops, 9s A resumes", "", 0},
		{"0 2 asks, 0 2 stops, 0 2 stops, 9s 2 resumes", "", 0},
		{"0 2 asks, 500ms A stops", chaos.Idle, second},
		{"0 2 asks, 500ms 3 stops", chaos.Idle, 4500 * ms},
		{"5s 2 asks, 500ms 3 asks", chaos.Idle, 6 * second},
		{"0 3 asks, 0 2 asks, 0 3 stops", chaos.Idle, 4 * second},
		{"0 2 asks, 1s1ns 2 gets", chaos.Idle, second},
		{"0 2 asks, 0 2 gets, 0 2 leaves", "", 0},
		{"0 2 asks, 0 2 quits", "", 0},
		{"0 1 gets slot0, 0 3 gets slot1, 0 2 asks slot0, 5s 3 leaves slot1, 500ms 1 leaves slot0", chaos.Idle, 6 * second},
		{"0 1 gets slot0, 0 2 asks slot0", chaos.Idle, second},
		{"0 1 gets slot0, 0 3 gets slot1, 0 2 asks slot0", "", 0},
		{waits + strings.Repeat(pass, 5), "", 0},
		{waits + strings.Repeat(pass, 6), chaos.PassedOver, 12 * second},
		{waits + ", 0 2 stops" + strings.Repeat(pass, 6), "", 0},
		{waits + pass + strings.Repeat(", 1ms 1 leaves, 0 1 asks, 0 1 gets", 20), "", 0},
		{waits + pass + strings.Repeat(passAfter("25ms"), 5), chaos.PassedOver, 2125 * ms},
		{waits + fivePasses + passAfter("24.999ms"), "", 0},
		{waits + passAfter("1s") + fivePasses, "", 0},
		{waits + passAfter("1s1ns") + fivePasses, chaos.PassedOver, 11*second + 1},
		{waits + ", 0 3 asks" + fivePasses + ", 2s 1 leaves, 0 3 gets", "", 0},
		{waits + ", 0 2 stops" + pass + fivePasses + ", 0 2 resumes", "", 0},
		{waits + ", 0 2 stops, 5s 2 resumes" + passAfter("1s") + fivePasses, "", 0},
		{waits + ", 0 A stops, 0 B stops, 5s B resumes" + passAfter("1s") + fivePasses, "", 0},
		{waits + ", 5s A stops" + passAfter("1s") + fivePasses, chaos.PassedOver, 16 * second},
		{waits + sixReaders, chaos.PassedOver, 12 * second},
		{"0 1 gets, 0 2 asks reader" + pass + fivePasses, chaos.PassedOver, 12 * second},
		{readers + sixReaders, chaos.KeptOut, 16 * second},
		{waits + ", 5s 1 dies", chaos.Leaderless, 8260 * time.Millisecond},
		{waits + ", 0 3 asks, 5s 1 dies, 0 3 dies", chaos.Leaderless, 9 * second},
		{readers, chaos.KeptOut, 4 * second},
		{readers + ", 0 3 asks", "", 0},
		{readers + ", 0 A stops, 9s A resumes", chaos.KeptOut, 13 * second},
		{readers + ", 0 3 asks, 5s 3 dies", chaos.KeptOut, 12 * second},
		{readers + ", 2s 3 asks reader", chaos.KeptOut, 4 * second},
		{"0 1 gets, 0 2 asks reader", "", 0},
		{"0 2 asks reader, 500ms 1 gets reader", chaos.KeptOut, 4500 * ms},
	} {
		p := Progress{TTL: 3 * second, RoundTrip: time.Millisecond, Spare: 1, Leaders: c.want == chaos.Leaderless}
		all := parseEvents(t, c.events)
		h := p.UntilFailure(all, time.Minute)
		if c.want == "" && slices.Equal(h, all) {
			continue
		}
		if last := h[len(h)-1]; last.Kind != c.want || last.At != c.at || last.Actor != "2" {
			t.Errorf("want %q at %v:\n%v", c.want, c.at, h)
		}
	}
}

func TestProgressDerivesItsBoundsFromTheSettings(t *testing.T) {
	for name, test := range map[string]struct {
		progress Progress
		events   string
		want     time.Duration
	}{
		"a free lock on a slow network": {Progress{RoundTrip: 100 * ms}, "0 2 asks", 2 * time.Second},
		"a leader on a slow network":    {Progress{RoundTrip: 100 * ms, Leaders: true}, "0 2 asks", 1250 * ms},
		"a reader with a short lease":   {Progress{TTL: 100 * ms}, "0 1 gets reader, 0 2 asks reader", 3 * time.Second},
		"two spare masters":             {Progress{Spare: 2}, "0 2 asks, 0 A stops, 0 B stops", time.Second},
	} {
		h := test.progress.UntilFailure(parseEvents(t, test.events), time.Minute)
		if h[len(h)-1].At != test.want {
			t.Errorf("%s: want a failure at %v:\n%v", name, test.want, h)
		}
	}
}

func TestUntilFailureStopsAtTheEndAndLeavesItsInputUnchanged(t *testing.T) {
	const events = "0 2 asks, 5s 2 gets"
	all := parseEvents(t, events)
	var p Progress
	if h := p.UntilFailure(all, time.Second); !slices.Equal(h, all[:1]) {
		t.Errorf("want only the request:\n%v", h)
	}
	if h := p.UntilFailure(all, time.Second+1); len(h) != 2 || h[1].Kind != chaos.Idle {
		t.Errorf("want the request and a failure:\n%v", h)
	}
	if !slices.Equal(all, parseEvents(t, events)) {
		t.Errorf("the input has changed:\n%v", all)
	}
}
