package spelling

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

var knownNames = []string{"gc-pause-before-write", "gc-pause", "cas", "redis", "rediss"}

func TestHintSuggestsTheClosestName(t *testing.T) {
	for name, test := range map[string]struct{ typed, want string }{
		"swapped letters":          {typed: "gc-puase", want: "gc-pause"},
		"swap in a short name":     {typed: "csa", want: "cas"},
		"other case and separator": {typed: "GC_PAUS", want: "gc-pause"},
		"part of two names":        {typed: "pause", want: "gc-pause"},
		"part of one name":         {typed: "before", want: "gc-pause-before-write"},
		"missing letter":           {typed: "reds", want: "redis"},
		"extra letter":             {typed: "redisss", want: "rediss"},
	} {
		assert.Equal(t, " (did you mean "+test.want+"?)", Hint(test.typed, knownNames), name)
	}
}

func TestHintIsEmptyIfNoNameIsClose(t *testing.T) {
	for _, typed := range []string{"", "e", "http"} {
		assert.Empty(t, Hint(typed, knownNames), "hint for %q", typed)
	}
}
