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
	const decimals = 1

	assert.Equal(t, Unmeasured, Sample{}.Text(decimals, " ms"))
	assert.Equal(t, "9.0 ± 3.0 ms", Sample{Median: 9, Noise: 3}.Text(decimals, " ms"))
	assert.Equal(t, TooNoisy, Sample{Median: 9, Noise: 3.1}.Text(decimals, " ms"))
}

// Over divides one median by another. It returns 0 if either sample is missing or too noisy.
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
	at1ms := Latency{RoundTripMS: 1, AcquireMS: Sample{Median: 9, Noise: 0}}
	at10ms := Latency{RoundTripMS: 10, AcquireMS: Sample{Median: 25, Noise: 4}}
	at20ms := Latency{RoundTripMS: 20, AcquireMS: Sample{Median: 45, Noise: 1}}
	slowAt20ms := Latency{RoundTripMS: 20, AcquireMS: Sample{Median: 55, Noise: 1}}
	noisyAt20ms := Latency{RoundTripMS: 20, AcquireMS: Sample{Median: 45, Noise: 4}}

	tests := []struct {
		name      string
		latencies []Latency
		want      string
	}{
		{name: "one delay", latencies: []Latency{at10ms}, want: Unmeasured},
		{name: "two delays", latencies: []Latency{at10ms, at20ms}, want: "2.0"},
		{name: "three delays", latencies: []Latency{at1ms, at10ms, slowAt20ms}, want: "3.0"},
		// A noise of 4+4 ms exceeds a third of the added 20 ms.
		{name: "the noise adds up", latencies: []Latency{at10ms, noisyAt20ms}, want: TooNoisy},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.want, Measures{Latency: tt.latencies}.RoundTrips())
		})
	}
}

// WithDown(n) returns how many attempts succeeded while n masters were down.
func TestWithDownDistinguishesUnavailableFromUnmeasured(t *testing.T) {
	measures := Measures{Down: []Availability{{Granted: 4, Tried: 5}, {Granted: 0, Tried: 5}}}

	assert.Equal(t, "4 of 5", measures.WithDown(0).String())
	assert.Equal(t, "0 of 5", measures.WithDown(1).String())
	assert.Equal(t, Unmeasured, measures.WithDown(2).String())
}

// A failover time may omit the time needed to detect the dead master. Current results mark this
// with NoDetection. In results without that field, the only sign is that there is a single master.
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
