//go:build unix

package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// helpOf returns the help of a subcommand, or that of redlock itself if there is no argument.
func helpOf(t *testing.T, subcommand ...string) string {
	t.Helper()
	got := execute(nil, append(subcommand, "--help")...)
	got.assertExit(t, 0, "Usage:")
	return got.stdout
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
	deprecated := regexp.MustCompile(`(?i)deprecated|\bstrict\b|\binit\b|marker|--node|REDLOCK_NODES|` +
		`(version|release) v?0\.\d|earlier (version|release)`)
	helps := map[string]string{"redlock": helpOf(t)}
	for _, name := range namesIn(helps["redlock"], subcommandRow) {
		helps[name] = helpOf(t, name)
	}
	if helps["run"] == "" || helps["write"] == "" {
		t.Fatalf("the test cannot find the subcommands in:\n%s", helps["redlock"])
	}
	for name, help := range helps {
		if found := deprecated.FindAllString(help, -1); found != nil {
			t.Errorf("the help of %s shows %q", name, found)
		}
	}
}

func TestHiddenNamesAreAcceptedWithoutAWarning(t *testing.T) {
	lines := []string{"init --longest-ttl=1s --first --node=a --nodes-file=b"}
	for _, name := range strings.Fields("run lead status list revoke doctor bench") {
		lines = append(lines, name+" --strict --node=a --nodes-file=b")
	}
	for _, line := range lines {
		args := strings.Fields(line)
		got := execute(nil, append(args, "--help")...) // an unknown flag fails even so
		if got != (result{stdout: helpOf(t, args[0])}) {
			t.Errorf("%s: %v", line, got)
		}
	}

	c := startMasters(t, 1)
	env := []string{nodesVar + "=" + getenv(c.env(), mastersVar)}
	if got := execute(env, "status", "k"); got.status != 0 || got.stderr != "" {
		t.Errorf("with %s: %v", nodesVar, got)
	}
}

func TestHelpBeginsWithTheUsualNames(t *testing.T) {
	for subcommand, test := range map[string]struct{ row, first string }{
		"":     {subcommandRow, "doctor lead run status"},
		"run":  {flagRow, "key ttl wait skip-if-held min-hold"},
		"lead": {flagRow, "key ttl masters masters-file"},
	} {
		got, want := namesIn(helpOf(t, strings.Fields(subcommand)...), test.row), strings.Fields(test.first)
		if len(got) < len(want) || !slices.Equal(got[:len(want)], want) {
			t.Errorf("%q --help lists %q, want %q first", subcommand, got, want)
		}
	}
}
