package odds

import (
	"encoding/json"
	"errors"
	"net/url"
	"strings"
	"testing"
	"time"
)

func mustParse(t testing.TB, address string) Numbers {
	t.Helper()
	n, err := ParseAddress(address)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func TestParseAddressExplainsEachInvalidSetting(t *testing.T) {
	for address, want := range map[string]string{
		"lease=30":                  `lease: "30" has no unit: write 30ms, 30s`,
		"lease=-1s":                 "negative",
		"lease=-2min":               "negative",
		"lease=0":                   "shorter than the minimum of 10 ms",
		"lease=NaN":                 "is not a duration",
		"lease=1e300day":            "longer than the maximum of 1 day",
		"work=soon":                 `work: "soon" is not a duration`,
		"lease=1 5s":                "is not a duration",
		"lease=1 500 ms":            "is not a duration",
		"lease=1m s":                "is not a duration",
		"lease=1h 30":               "is not a duration",
		"lease=1min -5s":            "is not a duration",
		"rate=6/1 5s":               "does not end in",
		"rate=1 5/s":                "not a number",
		"losers=skip,rate=1e308/ms": "is more than",
		"preset=hot,round-trip=2ms": "Use a conditional update",
		"preset=warm":               "not one of jobs",
		"shape=round":               "not one of random",
		"data=maybe":                "database (yes, and all",
		"cost=much":                 "not a number",
		"names=0":                   "not between 1 and",
		"duplicates=10":             "0.1 or 10%",
		"rate=5":                    "no unit: write 5/s",
		"rate=often":                "is not a rate",
		"rate=NaN/s":                "not a number",
		"rate=Inf/s":                "not a number",
		"rate=-1/s":                 "negative",
		"rate=0/s":                  "minimum of one job a year",
		"rate=1/0s":                 "does not end in",
		"rate=1/":                   "does not end in",
		"rate=1/s":                  "more work than one lock can handle",
		"rate=1e308/ms":             "more work than one lock can handle",
		"rate=1000/s,work=100us":    "two round trips of 2 ms, so the limit is 232 per second",
		"clients=1":                 "not between 2 and",
		"clients=2.5":               "not a whole number",
		"masters=8":                 "not between 1 and 7",
		"round-trip=1min":           "longer than the maximum of 10 s",
		"round-trip=2s,lease=1s":    "round-trip: 2 s is too long for a lease of 1 s",
		"down-after=100.5ms":        "whole milliseconds",
		"pauses-per-year=-1":        "negative",
		"pauses-per-year=1e9":       "faults would overlap",
		"pauses-per-year=1/month":   "the number per year",
		"lease=1e9ms":               "longer than the maximum of 1 day",
		"lease=9999999999h":         "longer than the maximum of 1 day",
		"rate=0":                    "minimum of one job a year",
		"seed=-1":                   "not a non-negative integer",
		"leese=1s":                  "unknown setting; choose from preset, data",
		"lease":                     "not NAME=VALUE",
		"lease=1s,lease=2s":         "given twice",
	} {
		_, err := ParseAddress(address)
		if _, ok := errors.AsType[*FieldError](err); !ok || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", address, err, want)
		}
	}
}

func TestParseReadsTheUsualSpellings(t *testing.T) {
	n := mustParse(t, "lease= 2 min,work=1m30s,down-after=0h 0.5 min,rate=3 per hour,lag=0,pause=1.5 minutes,clock-step=48 hrs,outage=6e4ms,round-trip=250µs")
	want := Defaults()
	want.Lease, want.Work, want.Rate, want.Lag = 2*time.Minute, 90*time.Second, 3.0/3600, 0
	want.Pause, want.ClockStep, want.RoundTrip = 90*time.Second, 48*time.Hour, 250*time.Microsecond
	if n != want {
		t.Errorf("got %s, want %s", n.Address(), want.Address())
	}
}

func TestNumbersSurviveJSONAndNeedNoEscapingInAURL(t *testing.T) {
	for _, address := range []string{
		"", "rate=1/day,work=1h", "rate=1/year", "rate=0.7/7min", "rate=1000/s,work=300us,round-trip=100.5us",
		"preset=cron,data=unguarded,go-on=two,cost=0,names=7,duplicates=12.5%,server-cost=40,cuts-per-year=0", "preset=leader", "preset=records",
		"masters=7,seed=18446744073709551615,pauses-per-year=0.25,restarts-per-year=1e-7,fsync=0,lag=1ns",
	} {
		n := mustParse(t, address)
		var stored Numbers
		text, err := json.Marshal(n)
		if err = errors.Join(err, json.Unmarshal(text, &stored)); err != nil || stored != n {
			t.Errorf("%s became %s: %v", text, stored.Address(), err)
		}
		if link := (&url.URL{Fragment: n.Address()}).String(); link != "#"+n.Address() {
			t.Errorf("a URL escapes the address: %s", link)
		}
	}
}

func TestParseAddsThePartsOfATime(t *testing.T) {
	for _, text := range []string{"1h 30min", "1h30m", "1 hour 30 minutes", "1.5h", "1h 29min 60s"} {
		if n := mustParse(t, "lease="+text); n.Lease != 90*time.Minute {
			t.Errorf("%s is %v", text, n.Lease)
		}
	}
}

func TestParseLetsASettingOverrideAPreset(t *testing.T) {
	if n := mustParse(t, "work=1h,preset=cron"); n.Shape != Cron || n.Work != time.Hour || n.Clients != 3 {
		t.Error(n.Address())
	}
}

func TestAddressHasOnlyTheKeysOfEarlierReleasesUnlessOthersAreSet(t *testing.T) {
	const earlier = "lease=30s,work=2s,rate=6/min,clients=4,round-trip=2ms,lag=2ms,masters=5,pause=1min,clock-step=1min,restart=100ms,outage=1min," +
		"down-after=30s,fsync=1s,seed=0"
	if got := Defaults().Address(); got != earlier || mustParse(t, earlier) != Defaults() {
		t.Error(got)
	}
}
