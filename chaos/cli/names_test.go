//go:build unix

package cli

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestUnknownNameListsTheValidOnes(t *testing.T) {
	t.Chdir(t.TempDir()) // some commands create the default folder for results before they fail

	tests := []struct{ line, wantName string }{
		{line: "run --scheme none", wantName: "no-lock"},
		{line: "run --guard all", wantName: "reads+writes"},
		{line: "search --fault none", wantName: "no-fault"},
		{line: "soak --guard none", wantName: "no-guard"},
		{line: "replay --scheme redlock --fault no-fault --guard all", wantName: "reads+writes"},
	}
	for _, tt := range tests {
		t.Run(tt.line, func(t *testing.T) {
			root := rootCommand()
			root.SetArgs(strings.Fields(tt.line))
			root.SetOut(io.Discard)

			err := root.ExecuteContext(t.Context())

			assert.ErrorContains(t, err, "expected one of")
			assert.ErrorContains(t, err, tt.wantName)
		})
	}
}

func TestReplayTranslatesTheNamesOfAStoredPlan(t *testing.T) {
	tests := []struct{ stored, current string }{
		{stored: "none none none", current: "no-lock no-fault no-guard"},
		{stored: "redlock none all", current: "redlock no-fault reads+writes"},
	}
	for _, tt := range tests {
		t.Run(tt.stored, func(t *testing.T) {
			const rest = " counter 2x1 1"

			assert.Equal(t, replay(t, tt.current+rest), replay(t, tt.stored+rest))
		})
	}
}

func TestUnknownFlagSaysWhereTheFlagsAreListed(t *testing.T) {
	root := rootCommand()
	root.SetArgs([]string{"run", "--tell"})

	err := root.ExecuteContext(t.Context())

	assert.EqualError(t, err, "unknown flag: --tell\nchaos run --help lists the flags")
}
