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

func TestListBeginsWithWhereToStartAndNamesEveryItem(t *testing.T) {
	const maxLines = 75
	var list strings.Builder

	printList(&list)

	start, rest, _ := strings.Cut(list.String(), "\n\n")
	assert.Equal(t, firstScenarios[:7], namesIn(start, `(?m)^  (\S+) `))
	for _, it := range items() {
		assert.Contains(t, namesIn(rest, `([\w-]+)`), it.name)
	}
	assert.LessOrEqual(t, strings.Count(list.String(), "\n"), maxLines)
}

func TestListDescribesEachItemOfAName(t *testing.T) {
	var text strings.Builder

	err := describe(&text, "failover")

	require.NoError(t, err)
	assertContainsAll(t, text.String(), "Scenarios: failover", "source: Redis documentation", "Faults in the simulation: failover")
}

func TestListRefusesAnUnknownName(t *testing.T) {
	assertExit(t, failed, "list", "kleppmann")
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
