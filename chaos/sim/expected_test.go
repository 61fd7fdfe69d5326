package sim

import (
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
)

func TestExpectedIsUnknownOutsideTheTable(t *testing.T) {
	for _, test := range []struct {
		scheme, fault string
		guard         chaos.Guard
		want          chaos.Outcome
	}{
		{"redlock", "client-pause", chaos.NoGuard, chaos.Breaks},
		{"other", "client-pause", chaos.NoGuard, chaos.Unknown},
		{"redlock", "other", chaos.NoGuard, chaos.Unknown},
		{"redlock", "client-pause", chaos.GuardMark, chaos.Unknown},
	} {
		if got := Expected(test.scheme, test.fault, test.guard); got != test.want {
			t.Errorf("Expected(%s, %s, %s) = %v, want %v", test.scheme, test.fault, test.guard, got, test.want)
		}
	}
}
