package spelling

import "testing"

func TestHintNamesOnlyANearName(t *testing.T) {
	names := []string{"gc-pause-before-write", "gc-pause", "cas", "redis", "rediss"}
	for typed, want := range map[string]string{
		"gc-puase": "gc-pause", "GC_PAUS": "gc-pause", "pause": "gc-pause", "before": "gc-pause-before-write",
		"csa": "cas", "reds": "redis", "redisss": "rediss", "": "", "e": "", "http": "",
	} {
		if want != "" {
			want = " (did you mean " + want + "?)"
		}
		if got := Hint(typed, names); got != want {
			t.Errorf("%q: got %q, want %q", typed, got, want)
		}
	}
}
