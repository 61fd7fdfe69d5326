//go:build long && !race

package transport_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// Each case plants a bug in the script. If the search finds it, the rule is necessary, and the search
// is strong enough to test it.
func TestScriptNeedsEachRuleForTokens(t *testing.T) {
	const maxHistories = 2000
	tests := []struct {
		name      string
		rule, bug string // Lua code in the script, and its replacement
	}{
		{name: "a proposal may be far behind", rule: "proposal < now - TOLERANCE", bug: "false"},
		{
			name: "a proposal may be far behind if the lock has a counter",
			rule: "proposal < now - TOLERANCE",
			bug:  "counted == 0 and proposal < now - TOLERANCE",
		},
		{
			name: "a proposal may be far ahead",
			rule: "proposal > now + TOLERANCE or (earliest and now < earliest)",
			bug:  "false",
		},
		{name: "a counter that is ahead gets no extra TTL", rule: "math.ceil(ahead / MILLISECOND_US)", bug: "0"},
		{name: "an acquire does not increment the counter", rule: "return counted + 1", bug: "return counted"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			broken := strings.Replace(transport.Script, tt.rule, tt.bug, 1)

			violation, grants := searchTokens(t, broken, maxHistories)

			t.Logf("after %d grants: %s", grants, violation)
			assert.NotEmpty(t, violation, "the search must find the bug")
		})
	}
}
