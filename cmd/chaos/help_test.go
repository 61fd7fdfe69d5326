//go:build unix

package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

// helpOf returns what chaos prints for the arguments with --help.
func helpOf(t *testing.T, args ...string) string {
	t.Helper()
	var help strings.Builder
	root := rootCommand()
	root.SetArgs(append(args, "--help"))
	root.SetOut(&help)
	testenv.NoError(t, root.Execute())
	assertContainsAll(t, help.String(), "Usage:")
	return help.String()
}

// namesIn returns what the group of the pattern matches in a help text, in the order of the text.
func namesIn(help, pattern string) (names []string) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(help, -1) {
		names = append(names, match[1])
	}
	return names
}

const (
	subcommandRow = `(?m)^  ([a-z]+) {2,}[A-Z]`
	flagRow       = `(?m)^      --([a-z-]+)`
)

func TestHelpShowsNothingDeprecated(t *testing.T) {
	deprecated := regexp.MustCompile(`(?i)deprecated|--tell|\bstrict\b|\bnone\b|guard[ =]all\b|` +
		`guard:.*\ball\b|(version|release) v?0\.\d|earlier (version|release)`)
	helps := map[string]string{"chaos": helpOf(t)}
	for _, cmd := range rootCommand().Commands() {
		helps[cmd.Name()] = helpOf(t, cmd.Name())
	}
	for name, help := range helps {
		if found := deprecated.FindAllString(help, -1); found != nil {
			t.Errorf("the help of %s shows %q", name, found)
		}
	}
}

func TestHiddenNamesAreAccepted(t *testing.T) {
	run := runCommand()
	testenv.NoError(t, run.ParseFlags([]string{"--tell"}))
	if verbose, err := run.Flags().GetBool("verbose"); !verbose {
		t.Errorf("--tell does not set --verbose: %v", err)
	}
	for old, name := range map[string]string{
		"--scheme=none --fault=none --guard=none":   "--scheme=no-lock --fault=no-fault --guard=no-guard",
		"--scheme=redlock --fault=none --guard=all": "--scheme=redlock --fault=no-fault --guard=reads+writes",
	} {
		got, want := replay(t, strings.Fields(old+" --seed=1")...), replay(t, strings.Fields(name+" --seed=1")...)
		if got != want {
			t.Errorf("%s replays\n%s\nbut %s replays\n%s", old, got, name, want)
		}
	}
}

func TestHelpBeginsWithTheUsualNames(t *testing.T) {
	for subcommand, test := range map[string]struct{ row, first string }{
		"":     {subcommandRow, "list odds play replay run"},
		"run":  {flagRow, "scenario scheme guard lock nodes"},
		"odds": {flagRow, "preset data go-on"},
	} {
		got, want := namesIn(helpOf(t, strings.Fields(subcommand)...), test.row), strings.Fields(test.first)
		if len(got) < len(want) || !slices.Equal(got[:len(want)], want) {
			t.Errorf("%q --help lists %q, want %q first", subcommand, got, want)
		}
	}
}
