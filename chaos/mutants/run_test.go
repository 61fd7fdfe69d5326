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

	"github.com/quorumlock/quorumlock/chaos/mutants"
	_ "github.com/quorumlock/quorumlock/chaos/sim" // so that a change of what is mutated runs the test again
	"github.com/quorumlock/quorumlock/internal/testenv"
)

var must = testenv.NoError

const root = "../.."

// The hunt finds each mutant by the property that it names, and again when that schedule alone is played again. In the
// client as it is, it finds nothing.
func TestHuntFindsEveryMutantAndNothingElse(t *testing.T) {
	binary := buildHunt(t)
	t.Run("no mutant", func(t *testing.T) {
		t.Parallel()
		assertHuntFindsNothing(t, binary, 12)
	})
	var mu sync.Mutex
	caught := map[string]*finding{}
	t.Cleanup(func() { t.Log("\n" + formatFindings(caught)) })
	for _, m := range mutants.All() {
		t.Run(m.Name, func(t *testing.T) {
			t.Parallel()
			const schedules = "4000"
			found := hunt(t, binary, "-mutant", m.Name, "-property", m.Caught, "-schedules", schedules, "-search", m.Search)
			if found == nil {
				t.Fatalf("%s: not caught by %s in %s schedules of each search", m.About, m.Caught, schedules)
			}
			t.Logf("%s: seed %s, plan %s: %s", m.About, found.seed, found.plan, found.what)
			again := hunt(t, binary, "-mutant", m.Name, "-property", m.Caught, "-schedules", "1", "-search", found.search, "-seed", found.seed)
			if again == nil || again.plan != found.plan || again.what != found.what {
				t.Errorf("seed %s of the search %s again: %v", found.seed, found.search, again)
			}
			mu.Lock()
			defer mu.Unlock()
			caught[m.Name] = found
		})
	}
}

// assertHuntFindsNothing plays so many schedules of each search with the client as it is.
func assertHuntFindsNothing(t *testing.T, binary string, schedules int) {
	t.Helper()
	if found := hunt(t, binary, "-schedules", strconv.Itoa(schedules)); found != nil {
		t.Error(found)
	}
}

func TestMutantsHaveUniqueNames(t *testing.T) {
	seen := map[string]bool{}
	for _, m := range mutants.All() {
		if seen[m.Name] {
			t.Errorf("two mutants have the name %s", m.Name)
		}
		seen[m.Name] = true
	}
}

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
	overlay, err := mutants.ApplySwitched(root, mutants.All()...)
	must(t, err)
	_, err = os.ReadDir("hunt") // so that a change there runs the test again, too
	must(t, err)
	binary, err = overlay.Build(t.Context(), "./hunt", t.TempDir())
	must(t, err)
	return binary
}

// finding is the line that hunt prints.
type finding struct{ property, schedules, search, seed, plan, what string }

// hunt runs it; it returns nil if nothing was found.
func hunt(t *testing.T, binary string, args ...string) *finding {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), binary, args...)
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1") // there are as many of them at once as there are processors
	out, err := cmd.CombinedOutput()
	if err == nil {
		return nil
	}
	fields := strings.Split(strings.TrimSpace(string(out)), "\t")
	if cmd.ProcessState.ExitCode() != 1 || len(fields) != 6 {
		t.Fatalf("%v: %v\n%s", cmd, err, out)
	}
	return &finding{fields[0], fields[1], fields[2], fields[3], fields[4], fields[5]}
}
