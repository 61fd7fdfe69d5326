package odds

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestCountRoundsToTwoDigitsAndAvoidsLongRunsOfZeros(t *testing.T) {
	tests := []struct {
		name  string
		count float64
		want  string
	}{
		{name: "zero", count: 0, want: "0"},
		{name: "tiny", count: 1.23e-7, want: "1.2e-7"},
		{name: "small", count: 0.00123, want: "0.0012"},
		{name: "thousands", count: 123_456, want: "120000"},
		{name: "rounds up to a million", count: 999_999, want: "1 million"},
		{name: "millions", count: 1.1e6, want: "1.1 million"},
		{name: "billions", count: 6.04e11, want: "600 billion"},
		{name: "huge", count: 1.26e15, want: "1.3e15"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.want, Count(tt.count))
		})
	}
}
