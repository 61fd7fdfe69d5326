//go:build (long || full) && !race

package mutants_test

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/mutants"
	_ "github.com/quorumlock/quorumlock/chaos/internal/sim" // so that a change of what is mutated runs the test again
)

// A mutant is a deliberate bug. The program in ./hunt simulates random schedules of clients and faults
// until a property is violated, and a search is one of its ways to generate them. It must catch each
// mutant with the property in Mutant.Caught, and the seed that it reports must reproduce the finding.
func TestHuntFindsEveryMutantAndNothingElse(t *testing.T) {
	binary := buildHunt(t)

	t.Run("no mutant", func(t *testing.T) {
		t.Parallel()
		const schedules = 12
		assertHuntFindsNothing(t, binary, schedules)
	})

	// The findings are collected only for a summary, which is logged after the parallel subtests.
	var mu sync.Mutex
	caught := map[string]*finding{}
	t.Cleanup(func() { t.Log("\n" + formatFindings(caught)) })
	for _, m := range mutants.All() {
		t.Run(m.Name, func(t *testing.T) {
			t.Parallel()

			const maxSchedules = "4000" // the hunt stops at its first finding
			found := hunt(t, binary, "-mutant", m.Name, "-property", m.Caught,
				"-schedules", maxSchedules, "-search", m.Search)
			require.NotNil(t, found, "the property %s did not catch the mutant: %s", m.Caught, m.About)
			t.Logf("%s: seed %s, plan %s: %s", m.About, found.seed, found.plan, found.what)
			mu.Lock()
			caught[m.Name] = found
			mu.Unlock()

			// With the reported seed, the very first schedule must fail in the same way.
			replayed := hunt(t, binary, "-mutant", m.Name, "-property", m.Caught,
				"-schedules", "1", "-search", found.search, "-seed", found.seed)
			require.NotNil(t, replayed, "seed %s of the search %s does not fail again", found.seed, found.search)
			assert.Equal(t, found.plan, replayed.plan)
			assert.Equal(t, found.what, replayed.what)
		})
	}
}

// assertHuntFindsNothing runs the given number of schedules per search with the unmodified client.
func assertHuntFindsNothing(t *testing.T, binary string, schedules int) {
	t.Helper()
	assert.Nil(t, hunt(t, binary, "-schedules", strconv.Itoa(schedules)))
}

func TestMutantsHaveUniqueNames(t *testing.T) {
	seen := map[string]bool{}
	for _, m := range mutants.All() {
		assert.NotContains(t, seen, m.Name)
		seen[m.Name] = true
	}
}

// formatFindings returns a table of how each mutant was caught.
func formatFindings(caught map[string]*finding) string {
	const row = "%-30s %-10s %9s  %s\n"
	text := fmt.Sprintf(row, "mutant", "caught by", "schedules", "in the search")
	for _, m := range mutants.All() {
		if f := caught[m.Name]; f != nil {
			text += fmt.Sprintf(row, m.Name, f.property, f.schedules, f.search)
		}
	}
	return text
}

// buildHunt compiles the hunt with all mutants in it, each behind its switch.
func buildHunt(t *testing.T) (binary string) {
	t.Helper()
	_, err := os.ReadDir("hunt") // so that a change there invalidates go test's cache
	require.NoError(t, err)

	binary, err = overlayForHunt(t).Build(t.Context(), "./hunt", t.TempDir())
	require.NoError(t, err)
	return binary
}

// A finding is the tab-separated line that hunt prints.
type finding struct {
	property  string // the violated property
	schedules string // how many schedules it took to find
	search    string // the search that generated the schedule
	seed      string // reproduces the schedule in that search
	plan      string
	what      string // describes the violation
}

// hunt runs the compiled program, and returns its finding, or nil if there is none.
func hunt(t *testing.T, binary string, args ...string) *finding {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), binary, args...)
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1") // the parallel subtests already use every processor
	out, err := cmd.CombinedOutput()
	if err == nil {
		return nil
	}

	fields := strings.Split(strings.TrimSpace(string(out)), "\t")
	const statusFound = 1
	require.Equal(t, statusFound, cmd.ProcessState.ExitCode(), "%v: %v\n%s", cmd, err, out)
	require.Len(t, fields, 6, "output of %v", cmd)
	return &finding{
		property:  fields[0],
		schedules: fields[1],
		search:    fields[2],
		seed:      fields[3],
		plan:      fields[4],
		what:      fields[5],
	}
}
