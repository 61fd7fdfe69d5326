package transport

import (
	"reflect"
	"testing"
	"time"
	"unique"
)

func TestParseReadsEachFieldOfAReply(t *testing.T) {
	anySlot := Request{Kind: Kind{Slots: 2}, AnySlot: true}
	strict := Request{Op: OpExtend, Strict: true}
	malformed := Reply{Err: errMalformed}
	for _, c := range []struct {
		request Request
		text    string
		want    Reply
	}{
		{Request{Op: OpAcquire}, "17\n5 6 7", Reply{Token: 17, Time: 5_000_006}},
		{Request{Op: OpExtend, Uptime: true}, "17\n5 6 7", Reply{Token: 17, Uptime: 7 * time.Second}},
		{Request{Op: OpAcquire, Uptime: true}, "EOOM\n5 6 7", Reply{Err: scriptError("OOM")}},
		{Request{Op: OpConfirm}, "A18", Reply{Status: Ahead, Token: 18}},
		{Request{Op: OpExtend}, "G", Reply{Status: Gone}},
		{Request{Op: OpWait}, "H250 a rival", Reply{Status: Held, Holder: "a rival", Quiet: 250 * time.Millisecond}},

		{anySlot, "S0\t\trival\t19\n0 0 0", Reply{Token: 19, Survey: &Survey{0, []string{"", "rival"}}}},
		{anySlot, "S-1\tx\ty\tH0 x\n0 0 0", Reply{Status: Held, Holder: "x", Survey: &Survey{-1, []string{"x", "y"}}}},
		{Request{Op: OpExtend}, "S-1\t17", malformed},

		{strict, "Mid 17", Reply{Token: 17, Marker: unique.Make("id")}},
		{strict, "Mid EOOM", Reply{Err: scriptError("OOM")}},
		{strict, "U", Reply{Err: ErrUnmarked}},
		{strict, "17", malformed},
		{Request{Op: OpRelease, Strict: true}, "1", Reply{Token: 1}},
	} {
		batch := unsentBatch(c.request)
		if parse(c.text, batch); !reflect.DeepEqual(batch[0].Reply, c.want) {
			t.Errorf("%q gives %+v, want %+v", c.text, batch[0].Reply, c.want)
		}
	}
}

func TestHandedOverIsTrueUnlessTheCounterIsZero(t *testing.T) {
	for token, want := range map[Token]bool{0: false, 1: true, Yielded: true} {
		if got := (Reply{Token: token}).HandedOver(); got != want {
			t.Errorf("%d: got %t", token, got)
		}
	}
}

func TestStringNamesKnownAndUnknownValues(t *testing.T) {
	for want, got := range map[string]string{
		"look": OpLook.String(), "Op(10)": (OpLook + 1).String(), "ahead": Ahead.String(), "Status(4)": (Ahead + 1).String(),
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
