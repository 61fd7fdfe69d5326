//go:build unix

package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
)

// firstScenarios are the rows of the table that a run prints first.
var firstScenarios = []string{
	"gc-pause",
	"delayed-write",
	"pause-in-acquire",
	"clock-jump",
	"crash-no-persistence",
	"server-dies",
	"server-down",
	"flush-alone",
}

func TestListShowsTheMainScenariosFirst(t *testing.T) {
	var printed strings.Builder
	cmd := listCommand()
	cmd.SetOut(&printed)

	require.NoError(t, cmd.RunE(cmd, nil))

	const scenarioRow = `(?m)^  (\S+)$` // an indented name on a line of its own
	scenarioSection, _, _ := strings.Cut(printed.String(), "\nLocks\n")
	names := namesIn(scenarioSection, scenarioRow)
	require.Len(t, names, len(scenarios.WithRules()))
	assert.Equal(t, firstScenarios, names[:len(firstScenarios)])
}

func TestUnknownScenarioErrorListsTheMainScenariosFirst(t *testing.T) {
	_, err := scenarios.ByName("kleppmann")

	require.ErrorContains(t, err, "expected one of "+strings.Join(firstScenarios, ", ")+", ")
}

func TestListFitsTheWidthOfATerminal(t *testing.T) {
	const terminalColumns = 80
	var list strings.Builder

	printList(&list)

	for line := range strings.SplitSeq(list.String(), "\n") {
		assert.LessOrEqual(t, len(line), terminalColumns, line)
	}
}

func TestListRepeatsTheReadmeScenariosLast(t *testing.T) {
	const want = "gc-pause, delayed-write, pause-in-acquire, clock-jump, crash-no-persistence, " +
		"failover-after-wrong-clock"
	var list strings.Builder

	printList(&list)

	_, end, _ := strings.Cut(list.String(), "in the README's table:")
	assert.Equal(t, want, strings.Join(strings.Fields(end), " "))
}
