//go:build unix

package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// helpOf returns the help of a subcommand, or that of redlock itself if there is no argument.
func helpOf(t *testing.T, subcommand ...string) string {
	t.Helper()
	got := execute(nil, append(subcommand, "--help")...)
	got.assertExit(t, 0, "Usage:")
	return got.stdout
}

// namesIn returns the pattern's first group for each match in a help text.
func namesIn(help, pattern string) (names []string) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(help, -1) {
		names = append(names, match[1])
	}
	return names
}

// These patterns capture the name in a row of a help text.
const (
	subcommandRow = `(?m)^  ([a-z]+) {2,}[A-Z]`
	flagRow       = `(?m)^      --([a-z-]+)`
)

func TestHelpShowsNothingDeprecated(t *testing.T) {
	deprecated := regexp.MustCompile(`(?i)deprecated|\bstrict\b|\binit\b|marker|--node|REDLOCK_NODES|` +
		`(version|release) v?0\.\d|earlier (version|release)`)
	helps := map[string]string{"redlock": helpOf(t)}

	subcommands := namesIn(helps["redlock"], subcommandRow)
	require.NotEmpty(t, subcommands, "subcommands in the help")
	for _, name := range subcommands {
		helps[name] = helpOf(t, name)
	}

	// The test would check almost nothing if the pattern missed the subcommands.
	require.Contains(t, helps, "run")
	require.Contains(t, helps, "write")

	for name, help := range helps {
		assert.Empty(t, deprecated.FindAllString(help, -1), "help of %s", name)
	}
}

// The help omits these deprecated names, but existing scripts may still use them. With --help, redlock parses the
// flags without needing any masters.
func TestHiddenNamesAreAcceptedWithoutAWarning(t *testing.T) {
	lines := []string{"init --longest-ttl=1s --first --node=a --nodes-file=b"}
	subcommands := []string{"run", "lead", "status", "list", "revoke", "doctor", "bench"}
	for _, name := range subcommands {
		lines = append(lines, name+" --strict --node=a --nodes-file=b")
	}

	for _, line := range lines {
		t.Run(line, func(t *testing.T) {
			args := strings.Fields(line)

			got := execute(nil, append(args, "--help")...) // an unknown flag fails despite --help

			got.assertExit(t, 0)
			assert.Equal(t, helpOf(t, args[0]), got.stdout)
			assert.Empty(t, got.stderr)
		})
	}
}

func TestHiddenVariableIsAcceptedWithoutAWarning(t *testing.T) {
	c := startMasters(t, 1)
	env := []string{nodesVar + "=" + getenv(c.env(), mastersVar)}

	got := execute(env, "status", "k")

	got.assertExit(t, 0)
	assert.Empty(t, got.stderr)
}

func TestHelpBeginsWithTheUsualNames(t *testing.T) {
	tests := []struct {
		name, subcommand, row string
		wantFirst             []string
	}{
		{name: "subcommands", row: subcommandRow, wantFirst: []string{"doctor", "lead", "run", "status"}},
		{
			name:       "flags of run",
			subcommand: "run",
			row:        flagRow,
			wantFirst:  []string{"key", "ttl", "wait", "skip-if-held", "min-hold"},
		},
		{
			name:       "flags of lead",
			subcommand: "lead",
			row:        flagRow,
			wantFirst:  []string{"key", "ttl", "masters", "masters-file"},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			help := helpOf(t, strings.Fields(tt.subcommand)...)

			names := namesIn(help, tt.row)
			require.GreaterOrEqual(t, len(names), len(tt.wantFirst), "names: %q", names)
			assert.Equal(t, tt.wantFirst, names[:len(tt.wantFirst)])
		})
	}
}
