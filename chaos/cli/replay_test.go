//go:build unix

package cli

import (
	"io"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// errorOf runs chaos with args, and returns the message of the error with which it must fail.
func errorOf(t *testing.T, args ...string) string {
	t.Helper()
	root := rootCommand()
	root.SetOut(io.Discard)
	root.SetErr(io.Discard)
	root.SetArgs(args)
	err := root.ExecuteContext(t.Context())
	require.Error(t, err)
	return err.Error()
}

func TestReplayAndPlayNameWhatAPlanLacks(t *testing.T) {
	tests := []struct{ name, plan, want string }{
		{name: "empty", plan: "", want: "the plan is empty"},
		{name: "blank", plan: " \t\n", want: "the plan is empty"},
		{name: "cut off in the guard", plan: "redlock client-pause no-gu", want: "is incomplete"},
		{name: "without a seed", plan: "redlock client-pause no-guard counter 2x1", want: "is incomplete"},
	}
	for _, command := range []string{"replay", "play"} {
		for _, tt := range tests {
			t.Run(command+"/"+tt.name, func(t *testing.T) {
				assert.Contains(t, errorOf(t, command, tt.plan), tt.want)
			})
		}
	}
}

func TestReplayCallsNoMissingFlagUnknown(t *testing.T) {
	const want = "replay needs a plan, or all of --scheme, --fault and --guard"

	assert.Equal(t, want, errorOf(t, "replay"))
	assert.Equal(t, want, errorOf(t, "replay", "--scheme", "redlock", "--fault", "client-pause", "--guard", ""))
}
