//go:build unix

package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/scenarios"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestListAndAnUnknownNameBeginWithTheScenariosOfTheTable(t *testing.T) {
	const table = "gc-pause, delayed-write, pause-in-acquire, clock-jump, crash-no-persistence, failover-after-wrong-clock, server-down, crash-alone, "
	var printed strings.Builder
	cmd := listCommand()
	cmd.SetOut(&printed)
	testenv.NoError(t, cmd.RunE(cmd, nil))
	section, _, _ := strings.Cut(printed.String(), "\nLocks\n")
	var names []string
	for _, match := range regexp.MustCompile(`(?m)^  (\S+)$`).FindAllStringSubmatch(section, -1) {
		names = append(names, match[1])
	}
	if !strings.HasPrefix(strings.Join(names, ", "), table) || len(names) != len(scenarios.WithRules()) {
		t.Errorf("the list has %v", names)
	}
	_, err := scenarios.ByName("kleppmann")
	testenv.ErrorContains(t, err, "expected one of "+table)
}

func TestListFitsTheWidthOfATerminal(t *testing.T) {
	var list strings.Builder

	printList(&list)

	for line := range strings.SplitSeq(list.String(), "\n") {
		if len(line) > 80 {
			t.Errorf("got %d columns, want at most 80: %s", len(line), line)
		}
	}
}

func TestListEndsWithTheScenariosOfTheTable(t *testing.T) {
	const want = "gc-pause, delayed-write, pause-in-acquire, clock-jump, crash-no-persistence, failover-after-wrong-clock"
	var list strings.Builder

	printList(&list)

	_, end, _ := strings.Cut(list.String(), "in the README's table:")
	if got := strings.Join(strings.Fields(end), " "); got != want {
		t.Errorf("the list ends with %q, want %q", got, want)
	}
}
