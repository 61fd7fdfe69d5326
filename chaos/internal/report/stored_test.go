package report

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// onEachStoredFile runs a subtest for each file of the stored formats of results, either for those
// with stories or for the others.
func onEachStoredFile(t *testing.T, stories bool, test func(t *testing.T, path string)) {
	const folder = "../../../internal/suites/stored/testdata/results/"
	paths, err := filepath.Glob(folder + "*/*.json")
	require.NoError(t, err)
	require.NotEmpty(t, paths)

	for _, path := range paths {
		if strings.HasSuffix(path, "-stories.json") == stories {
			t.Run(strings.TrimPrefix(path, folder), func(t *testing.T) { test(t, path) })
		}
	}
}

func TestLoadKeepsEachFieldOfStoredResults(t *testing.T) {
	onEachStoredFile(t, false, func(t *testing.T, path string) {
		results, err := Load(path)
		require.NoError(t, err)

		for _, c := range results.Cells {
			assertCellIsTranslated(t, c)
		}
		assert.Empty(t, lostFields(t, path, results))
	})
}

func TestLoadStoriesKeepsEachFieldOfStoredEvents(t *testing.T) {
	onEachStoredFile(t, true, func(t *testing.T, path string) {
		results, err := Load(strings.TrimSuffix(path, "-stories.json") + ".json")
		require.NoError(t, err)
		var keys []Key
		for _, c := range results.Cells {
			keys = append(keys, c.Key())
		}

		stories, err := LoadStories(path)
		require.NoError(t, err)

		for _, s := range stories {
			assert.Contains(t, keys, s.Key, "each story needs a cell")
			for _, e := range s.Events {
				if e.Kind == chaos.Refused {
					assert.NotEmpty(t, e.Op, "operation of a refusal in the story of %v", s.Key)
				}
			}
		}
		for _, field := range lostFields(t, path, stories) {
			assert.NotContains(t, field, ".events.") // the title and the steps are derived from the events
		}
	})
}

// assertCellIsTranslated checks that a stored cell has been translated to the current names.
func assertCellIsTranslated(t *testing.T, c Cell) {
	t.Helper()
	// A scheme that had kept an old name would not match the result of this lookup.
	scheme, _ := schemes.ByName(c.Scheme)
	assert.Equal(t, scheme.Name, c.Scheme, "scheme of %v", c.Key())
	assert.Contains(t, chaos.Guards(), c.Guard, "guard of %v", c.Key())

	faultNamesRedis, resourceIsRedis := strings.Contains(c.Fault, "redis"), c.Resource == "redis"
	assert.Equal(t, faultNamesRedis, resourceIsRedis, "%v has the resource %q", c.Key(), c.Resource)

	// A failure in the simulator has a plan that replays it, which must use the same names as its cell.
	if c.World == Sim && c.Verdict == chaos.Breaks {
		plan, err := sim.ParsePlan(c.Plan)
		about := fmt.Sprintf("%v has the plan %q: %v", c.Key(), c.Plan, err)
		assert.Equal(t, c.Scheme, plan.Scheme, about)
		assert.Equal(t, c.Fault, plan.Fault, about)
		assert.Equal(t, c.Guard, plan.Guard, about)
	}
}

// lostFields returns the fields that the file at path has, but that the value loaded from it lacks.
func lostFields(t *testing.T, path string, loaded any) (lost []string) {
	t.Helper()
	stored, err := os.ReadFile(path)
	require.NoError(t, err)
	encoded, err := json.Marshal(loaded)
	require.NoError(t, err)

	kept := jsonFields(t, encoded)
	for field := range jsonFields(t, stored) {
		if !kept[field] {
			lost = append(lost, field)
		}
	}
	return lost
}

// jsonFields returns the path and the type of each value in data, such as ".cells.runs (float64)".
func jsonFields(t *testing.T, data []byte) map[string]bool {
	t.Helper()
	var whole any
	require.NoError(t, json.Unmarshal(data, &whole))

	fields := map[string]bool{}
	var visit func(path string, value any)
	visit = func(path string, value any) {
		switch value := value.(type) {
		case map[string]any:
			for name, field := range value {
				visit(path+"."+name, field)
			}
		case []any:
			for _, element := range value {
				visit(path, element)
			}
		default:
			fields[fmt.Sprintf("%s (%T)", path, value)] = true
		}
	}
	visit("", whole)
	return fields
}
