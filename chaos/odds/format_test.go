package odds

import "testing"

func TestCountRoundsToTwoDigitsAndAvoidsLongRunsOfZeros(t *testing.T) {
	for x, want := range map[float64]string{
		0: "0", 1.23e-7: "1.2e-7", 0.00123: "0.0012", 123_456: "120000", 999_999: "1 million", 1.1e6: "1.1 million", 6.04e11: "600 billion", 1.26e15: "1.3e15",
	} {
		if got := Count(x); got != want {
			t.Errorf("Count(%v) = %q, want %q", x, got, want)
		}
	}
}
