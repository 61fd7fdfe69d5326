//go:build unix

package cli

import (
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// helpOf returns what chaos prints for the arguments with --help.
func helpOf(t *testing.T, args ...string) string {
	t.Helper()
	var help strings.Builder
	root := rootCommand()
	root.SetArgs(append(args, "--help"))
	root.SetOut(&help)
	require.NoError(t, root.Execute())
	assert.Contains(t, help.String(), "Usage:")
	return help.String()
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

// adviceFlags returns the names of the flags that chaos run shares with chaos odds.
func adviceFlags(t *testing.T) (names []string) {
	t.Helper()
	addNumberFlags(&cobra.Command{}).VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	require.NotEmpty(t, names)
	return names
}

func TestHelpOfRunLeavesOnlyTheAdviceFlagsToOdds(t *testing.T) {
	runHelp, oddsHelp := helpOf(t, "run"), helpOf(t, "odds")

	var unlisted []string
	runCommand().Flags().VisitAll(func(f *pflag.Flag) {
		if !slices.Contains(namesIn(runHelp, flagRow), f.Name) {
			unlisted = append(unlisted, f.Name)
		}
	})

	assert.ElementsMatch(t, adviceFlags(t), unlisted)
	assert.ElementsMatch(t, unlisted, namesIn(oddsHelp, flagRow+` string +for the advice: \w`))
	assert.Contains(t, runHelp, "chaos odds --help")
}

func TestCompletionOfRunOffersTheAdviceFlags(t *testing.T) {
	var offered strings.Builder
	root := rootCommand()
	root.SetArgs([]string{cobra.ShellCompRequestCmd, "run", "--"})
	root.SetOut(&offered)
	root.SetErr(io.Discard)

	require.NoError(t, root.Execute())

	assert.Subset(t, namesIn(offered.String(), `(?m)^--([a-z-]+)`), adviceFlags(t))
}

func TestHelpBeginsWithTheUsualNames(t *testing.T) {
	tests := []struct {
		name, subcommand, row string
		wantFirst             []string
	}{
		{name: "subcommands", row: subcommandRow, wantFirst: []string{"list", "odds", "play", "replay", "run"}},
		{
			name:       "flags of run",
			subcommand: "run",
			row:        flagRow,
			wantFirst:  []string{"all", "scenario", "scheme", "guard", "lock", "nodes"},
		},
		{name: "flags of odds", subcommand: "odds", row: flagRow, wantFirst: []string{"preset", "data", "go-on"}},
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
