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
	var said strings.Builder
	cmd := listCommand()
	cmd.SetOut(&said)
	testenv.NoError(t, cmd.RunE(cmd, nil))
	var names []string
	for _, match := range regexp.MustCompile(`(?m)^  (\S+)$`).FindAllStringSubmatch(said.String(), -1) {
		names = append(names, match[1])
	}
	if !strings.HasPrefix(strings.Join(names, ", "), table) || len(names) != len(scenarios.WithRules()) {
		t.Errorf("the list has %v", names)
	}
	_, err := scenarios.ByName("kleppmann")
	testenv.ErrorContains(t, err, "want "+table)
}
