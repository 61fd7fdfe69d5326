package figures

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSampleOfReturnsTheMedianAndHalfTheRange(t *testing.T) {
	values := []float64{20, 10, 14, 11, 12}
	original := slices.Clone(values)

	sample := SampleOf(values)

	assert.Equal(t, Sample{Median: 12, Noise: 5}, sample)
	assert.Equal(t, original, values, "SampleOf modified its input")
}

func TestSampleOfNoValuesIsZero(t *testing.T) {
	assert.Zero(t, SampleOf(nil))
}

// A sample is too noisy if its noise exceeds a third of its median.
func TestTextHidesMissingAndNoisySamples(t *testing.T) {
	assert.Equal(t, Unmeasured, Sample{}.Text(1, " ms"))
	assert.Equal(t, "9.0 ± 3.0 ms", Sample{Median: 9, Noise: 3}.Text(1, " ms"))
	assert.Equal(t, TooNoisy, Sample{Median: 9, Noise: 3.1}.Text(1, " ms"))
}

func TestOverNeedsTwoReliableSamples(t *testing.T) {
	steady, noisy := Sample{Median: 4, Noise: 1}, Sample{Median: 4, Noise: 2}

	tests := []struct {
		name   string
		sample Sample
		base   Sample
		want   float64
	}{
		{name: "both reliable", sample: Sample{Median: 10, Noise: 1}, base: steady, want: 2.5},
		{name: "noisy sample", sample: noisy, base: steady, want: 0},
		{name: "noisy base", sample: steady, base: noisy, want: 0},
		{name: "missing sample", sample: Sample{}, base: steady, want: 0},
		{name: "missing base", sample: steady, base: Sample{}, want: 0},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.want, tt.sample.Over(tt.base))
		})
	}
}

// The estimate is the added latency divided by the added round-trip time, such as (45-25) / (20-10).
func TestRoundTripsComparesTheTwoLongestDelays(t *testing.T) {
	latency := func(roundTrip, median, noise float64) Latency {
		return Latency{RoundTripMS: roundTrip, AcquireMS: Sample{Median: median, Noise: noise}}
	}
	at10ms := latency(10, 25, 4)

	tests := []struct {
		name      string
		latencies []Latency
		want      string
	}{
		{name: "one delay", latencies: []Latency{at10ms}, want: Unmeasured},
		{name: "two delays", latencies: []Latency{at10ms, latency(20, 45, 1)}, want: "2.0"},
		{name: "three delays", latencies: []Latency{latency(1, 9, 0), at10ms, latency(20, 55, 1)}, want: "3.0"},
		{name: "the noise adds up", latencies: []Latency{at10ms, latency(20, 45, 4)}, want: TooNoisy},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.want, Measures{Latency: tt.latencies}.RoundTrips())
		})
	}
}

func TestWithDownDistinguishesUnavailableFromUnmeasured(t *testing.T) {
	measures := Measures{Down: []Availability{{Granted: 4, Tried: 5}, {Granted: 0, Tried: 5}}}

	assert.Equal(t, "4 of 5", measures.WithDown(0).String())
	assert.Equal(t, "0 of 5", measures.WithDown(1).String())
	assert.Equal(t, Unmeasured, measures.WithDown(2).String())
}

func TestOmitsDetectionRecognizesUnmarkedResultsOfOneMaster(t *testing.T) {
	// Down has an entry for each number of stopped masters, from none to a majority.
	oneMaster, fiveMasters := make([]Availability, 2), make([]Availability, 4)

	tests := []struct {
		name     string
		measures Measures
		want     bool
	}{
		{name: "marked", measures: Measures{NoDetection: true}, want: true},
		{name: "unmarked, one master", measures: Measures{FailoverMS: 5, Down: oneMaster}, want: true},
		{name: "unmarked, five masters", measures: Measures{FailoverMS: 5, Down: fiveMasters}, want: false},
		{name: "no failover", measures: Measures{Down: oneMaster}, want: false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.want, tt.measures.OmitsDetection())
		})
	}
}

func TestFailoverStringReportsMissedTries(t *testing.T) {
	const text = "2.5 s with down-after-milliseconds 1000"
	firstTry := Failover{MS: 2500, DownAfterMS: 1000}
	secondTry := Failover{MS: 2500, DownAfterMS: 1000, Missed: 1}

	assert.Equal(t, text, firstTry.String())
	assert.Equal(t, text+" (no new master in 1 of 2 tries)", secondTry.String())
}
