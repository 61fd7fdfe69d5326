package odds

import (
	"encoding/json"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// mustParse parses an address, which is a comma-separated list of settings such as "lease=1s,rate=2/s".
func mustParse(t testing.TB, address string) Numbers {
	t.Helper()
	n, err := ParseAddress(address)
	require.NoError(t, err)
	return n
}

// Some settings are invalid only together with the defaults. For example, a job takes 2 s by default,
// so one lock cannot handle rate=1/s.
func TestParseAddressExplainsEachInvalidSetting(t *testing.T) {
	tests := []struct {
		address string
		wantErr string
	}{
		// Durations
		{address: "lease=30", wantErr: `lease: "30" has no unit: write 30ms, 30s`},
		{address: "lease=-1s", wantErr: "negative"},
		{address: "lease=-2min", wantErr: "negative"},
		{address: "lease=0", wantErr: "shorter than the minimum of 10 ms"},
		{address: "lease=NaN", wantErr: "is not a duration"},
		{address: "lease=1e300day", wantErr: "longer than the maximum of 1 day"},
		{address: "work=soon", wantErr: `work: "soon" is not a duration`},
		{address: "lease=1 5s", wantErr: "is not a duration"},
		{address: "lease=1 500 ms", wantErr: "is not a duration"},
		{address: "lease=1m s", wantErr: "is not a duration"},
		{address: "lease=1h 30", wantErr: "is not a duration"},
		{address: "lease=1min -5s", wantErr: "is not a duration"},
		{address: "lease=1e9ms", wantErr: "longer than the maximum of 1 day"},
		{address: "lease=9999999999h", wantErr: "longer than the maximum of 1 day"},
		{address: "round-trip=1min", wantErr: "longer than the maximum of 10 s"},
		{address: "down-after=100.5ms", wantErr: "whole milliseconds"},

		// Rates
		{address: "rate=6/1 5s", wantErr: "does not end in"},
		{address: "rate=1 5/s", wantErr: "not a number"},
		{address: "losers=skip,rate=1e308/ms", wantErr: "is more than"},
		{address: "rate=5", wantErr: "no unit: write 5/s"},
		{address: "rate=often", wantErr: "is not a rate"},
		{address: "rate=NaN/s", wantErr: "not a number"},
		{address: "rate=Inf/s", wantErr: "not a number"},
		{address: "rate=-1/s", wantErr: "negative"},
		{address: "rate=0", wantErr: "minimum of one job a year"},
		{address: "rate=0/s", wantErr: "minimum of one job a year"},
		{address: "rate=1/0s", wantErr: "does not end in"},
		{address: "rate=1/", wantErr: "does not end in"},

		// Choices
		{address: "preset=warm", wantErr: "not one of jobs"},
		{address: "shape=round", wantErr: "not one of random"},
		{address: "data=maybe", wantErr: "database (yes, and all"},

		// Plain numbers
		{address: "cost=much", wantErr: "not a number"},
		{address: "names=0", wantErr: "not between 1 and"},
		{address: "duplicates=10", wantErr: "0.1 or 10%"},
		{address: "clients=1", wantErr: "not between 2 and"},
		{address: "clients=2.5", wantErr: "not a whole number"},
		{address: "masters=8", wantErr: "not between 1 and 7"},
		{address: "pauses-per-year=-1", wantErr: "negative"},
		{address: "pauses-per-year=1e9", wantErr: "faults would overlap"},
		{address: "pauses-per-year=1/month", wantErr: "the number per year"},
		{address: "seed=-1", wantErr: "not a non-negative integer"},

		// Settings that conflict with others
		{address: "preset=hot,round-trip=2ms", wantErr: "Use a conditional update"},
		{address: "rate=1/s", wantErr: "more work than one lock can handle"},
		{address: "rate=1e308/ms", wantErr: "more work than one lock can handle"},
		{address: "rate=1000/s,work=100us", wantErr: "two round trips of 2 ms, so the limit is 232 per second"},
		{address: "round-trip=2s,lease=1s", wantErr: "round-trip: 2 s is too long for a lease of 1 s"},
		{address: "round-trip=3s,lease=1s", wantErr: "at least 30 s. A dead holder then blocks others that long"},

		// The syntax of the address
		{address: "leese=1s", wantErr: "unknown setting; choose from preset, data"},
		{address: "lease", wantErr: "not NAME=VALUE"},
		{address: "lease=1s,lease=2s", wantErr: "given twice"},
	}
	for _, tt := range tests {
		t.Run(tt.address, func(t *testing.T) {
			_, err := ParseAddress(tt.address)

			var fieldErr *FieldError
			assert.ErrorAs(t, err, &fieldErr)
			assert.ErrorContains(t, err, tt.wantErr)
		})
	}
}

func TestParseReadsTheUsualSpellings(t *testing.T) {
	want := Defaults() // down-after and outage below are other spellings of their defaults
	want.Lease = 2 * time.Minute
	want.Work = 90 * time.Second
	want.Rate = 3.0 / 3600
	want.Lag = 0
	want.Pause = 90 * time.Second
	want.ClockStep = 48 * time.Hour
	want.RoundTrip = 250 * time.Microsecond

	got := mustParse(t, "lease= 2 min,work=1m30s,down-after=0h 0.5 min,rate=3 per hour,lag=0,"+
		"pause=1.5 minutes,clock-step=48 hrs,outage=6e4ms,round-trip=250µs")

	assert.Equal(t, want, got)
}

func TestNumbersSurviveJSONAndNeedNoEscapingInAURL(t *testing.T) {
	tests := []struct {
		name    string
		address string
	}{
		{name: "defaults", address: ""},
		{name: "a daily job", address: "rate=1/day,work=1h"},
		{name: "a yearly job", address: "rate=1/year"},
		{name: "an odd rate", address: "rate=0.7/7min"},
		{name: "microseconds", address: "rate=1000/s,work=300us,round-trip=100.5us"},
		{
			name:    "all answers",
			address: "preset=cron,data=unguarded,go-on=two,cost=0,names=7,duplicates=12.5%,server-cost=40,cuts-per-year=0",
		},
		{name: "the leader preset", address: "preset=leader"},
		{name: "the records preset", address: "preset=records"},
		{
			name:    "extreme values",
			address: "masters=7,seed=18446744073709551615,pauses-per-year=0.25,restarts-per-year=1e-7,fsync=0,lag=1ns",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			n := mustParse(t, tt.address)

			encoded, err := json.Marshal(n)
			require.NoError(t, err)
			var decoded Numbers
			require.NoError(t, json.Unmarshal(encoded, &decoded))
			assert.Equal(t, n, decoded, "JSON: %s", encoded)

			link := url.URL{Fragment: n.Address()}
			assert.Equal(t, "#"+n.Address(), link.String())
		})
	}
}

func TestParseAddsThePartsOfATime(t *testing.T) {
	spellings := []string{"1h 30min", "1h30m", "1 hour 30 minutes", "1.5h", "1h 29min 60s"}
	for _, spelling := range spellings {
		t.Run(spelling, func(t *testing.T) {
			n := mustParse(t, "lease="+spelling)

			assert.Equal(t, 90*time.Minute, n.Lease)
		})
	}
}

func TestParseLetsASettingOverrideAPreset(t *testing.T) {
	n := mustParse(t, "work=1h,preset=cron")

	assert.Equal(t, time.Hour, n.Work)
	assert.Equal(t, Cron, n.Shape, "from the preset")
	assert.Equal(t, 3, n.Clients, "from the preset")
}

func TestAddressHasEveryDefault(t *testing.T) {
	values, err := splitAddress(Defaults().Address())

	require.NoError(t, err)
	for _, f := range Fields() {
		assert.Equal(t, f.Default, values[f.Key], f.Key)
	}
}

// Stored addresses can lack these five keys, so their defaults must not change.
func TestParseAddressFillsInOmittedKeys(t *testing.T) {
	const stored = "lease=30s,work=2s,rate=6/min,clients=4,round-trip=2ms,lag=2ms,masters=5,pause=1min," +
		"clock-step=1min,restart=100ms,outage=1min,down-after=30s,fsync=1s,seed=0"
	want := mustParse(t, stored+",shape=random,losers=wait,names=1,duplicates=0,server-cost=1000")

	assert.Equal(t, want, mustParse(t, stored))
}
