package figures

import (
	"slices"
	"testing"
)

func TestSampleOfReturnsTheMedianAndHalfTheRange(t *testing.T) {
	all := []float64{20, 10, 14, 11, 12}
	before := slices.Clone(all)
	if got, want := SampleOf(all), (Sample{12, 5}); got != want {
		t.Errorf("SampleOf(%v) = %v, want %v", before, got, want)
	}
	if !slices.Equal(all, before) {
		t.Errorf("the input has changed to %v", all)
	}
	if got := SampleOf(nil); got != (Sample{}) {
		t.Errorf("SampleOf(nil) = %v, want zero", got)
	}
}

func TestTextHidesMissingAndNoisySamples(t *testing.T) {
	for sample, want := range map[Sample]string{{}: Unmeasured, {9, 3}: "9.0 ± 3.0 ms", {9, 3.1}: TooNoisy} {
		if got := sample.Text(1, " ms"); got != want {
			t.Errorf("%v: %q, want %q", sample, got, want)
		}
	}
}

func TestOverNeedsTwoReliableSamples(t *testing.T) {
	steady, noisy := Sample{4, 1}, Sample{4, 2}
	for _, test := range []struct {
		sample, base Sample
		want         float64
	}{
		{Sample{10, 1}, steady, 2.5},
		{noisy, steady, 0},
		{steady, noisy, 0},
		{Sample{}, steady, 0},
		{steady, Sample{}, 0},
	} {
		if got := test.sample.Over(test.base); got != test.want {
			t.Errorf("%v over %v = %v, want %v", test.sample, test.base, got, test.want)
		}
	}
}

func TestRoundTripsComparesTheTwoLongestDelays(t *testing.T) {
	short := Latency{10, Sample{25, 4}}
	for want, latency := range map[string][]Latency{
		Unmeasured: {short},
		"2.0":      {short, {20, Sample{45, 1}}},
		"3.0":      {{1, Sample{9, 0}}, short, {20, Sample{55, 1}}},
		TooNoisy:   {short, {20, Sample{45, 4}}},
	} {
		if got := (Measures{Latency: latency}).RoundTrips(); got != want {
			t.Errorf("%v: %q, want %q", latency, got, want)
		}
	}
}

func TestWithDownDistinguishesUnavailableFromUnmeasured(t *testing.T) {
	m := Measures{Down: []Availability{{4, 5}, {0, 5}}}
	for n, want := range []string{"4 of 5", "0 of 5", Unmeasured} {
		if got := m.WithDown(n).String(); got != want {
			t.Errorf("%d masters down: %q, want %q", n, got, want)
		}
	}
}

func TestOmitsDetectionRecognizesUnmarkedResultsOfOneMaster(t *testing.T) {
	oneMaster, fiveMasters := make([]Availability, 2), make([]Availability, 4)
	for name, test := range map[string]struct {
		measures Measures
		want     bool
	}{
		"marked":                 {Measures{NoDetection: true}, true},
		"unmarked, one master":   {Measures{FailoverMS: 5, Down: oneMaster}, true},
		"unmarked, five masters": {Measures{FailoverMS: 5, Down: fiveMasters}, false},
		"no failover":            {Measures{Down: oneMaster}, false},
	} {
		if got := test.measures.OmitsDetection(); got != test.want {
			t.Errorf("%s: %t, want %t", name, got, test.want)
		}
	}
}

func TestFailoverStringReportsMissedTries(t *testing.T) {
	const text = "2.5 s with down-after-milliseconds 1000"
	for missed, want := range []string{text, text + " (no new master in 1 of 2 tries)"} {
		if got := (Failover{MS: 2500, DownAfterMS: 1000, Missed: missed}).String(); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
