//go:build unix && outside

package compat

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/chaos/report"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/chaos/sim"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// Each release has a folder in testdata, with programs, scripts and data from its time (see doc.go). These tests
// run them against the current code. The programs and scripts make their own checks, so a test only needs them to
// exit with status 0.

func TestProgramsOfEachReleaseRunOnItsStoredKeys(t *testing.T) {
	onEachRelease(t, func(t *testing.T, folder string) {
		bin := build(t, root, folder+"/program.go")
		masterstest.Need(t, masters.Process)
		startMastersWithKeys(t, folder)

		mustRun(t, copyFiles(t, folder), bin+"/program")
	})
}

// The root module has no SQL driver, so the programs are built in the module that has them.
func TestSQLProgramsKeepTheirTransactionsGuarded(t *testing.T) {
	tags := "-tags=" + os.Getenv("QUORUMLOCK_TAGS") // see internal/scripts/go-flags
	if _, err := os.Stat("/usr/include/sqlite3.h"); err == nil {
		tags += ",libsqlite3" // otherwise the driver compiles its own SQLite
	}
	masterstest.Need(t, masters.Process)

	for _, source := range mustGlob(t, "testdata/*/sql.go") {
		t.Run(filepath.Base(filepath.Dir(source)), func(t *testing.T) {
			bin := build(t, filepath.Join(root, "internal/suites/sql"), tags, source)
			startMasters(t, masters.NoPersistence)

			mustRun(t, bin, "./sql")
		})
	}
}

func TestCommandsKeepTheirFlagsAndExitStatuses(t *testing.T) {
	t.Setenv("PATH", build(t, root, "./cmd/...")+":"+os.Getenv("PATH"))
	onEachRelease(t, func(t *testing.T, folder string) {
		// A dry run fails if a make target no longer exists.
		targets := readLines(t, folder+"/targets.txt")
		mustRun(t, root, append([]string{"make", "-n"}, targets...)...)

		// Each line is a command with all its flags. With --help, it does nothing, but still refuses an unknown
		// flag.
		for _, line := range readLines(t, folder+"/flags.txt") {
			mustRun(t, t.TempDir(), append(strings.Fields(line), "--help")...)
		}

		// The script runs the commands, and checks their exit statuses.
		masterstest.Need(t, masters.Process)
		all := startMastersWithKeys(t, folder)
		startSentinel(t, all[0])
		mustRun(t, copyFiles(t, folder), "sh", "-ex", folder+"/commands.sh", folder)
	})
}

func TestLoadTranslatesOldResultFiles(t *testing.T) {
	onEachRelease(t, func(t *testing.T, folder string) {
		for _, run := range storedRuns(t, folder) {
			t.Run(filepath.Base(run.results), func(t *testing.T) {
				results, err := report.Load(run.results)
				require.NoError(t, err)
				stories, err := report.LoadStories(run.stories)
				require.NoError(t, err)

				var keys []report.Key
				for _, c := range results.Cells {
					assertCellIsTranslated(t, c)
					keys = append(keys, c.Key())
				}
				for _, s := range stories {
					assert.Contains(t, keys, s.Key, "each story needs a cell")
					assertRefusalsHaveAnOperation(t, s)
				}
			})
		}
	})
}

// A storedRun has the paths of the two files that a run of the harness writes.
type storedRun struct {
	results string // has cells, each the result of one lock scheme under one fault and guard
	stories string // has stories, each the events in one cell
}

// storedRuns returns the runs in the folder of a release.
func storedRuns(t *testing.T, folder string) (runs []storedRun) {
	t.Helper()
	for _, stories := range mustGlob(t, folder+"/*-stories.json") {
		results := strings.TrimSuffix(stories, "-stories.json") + ".json"
		runs = append(runs, storedRun{results: results, stories: stories})
	}
	return runs
}

func assertRefusalsHaveAnOperation(t *testing.T, s report.Story) {
	t.Helper()
	for _, e := range s.Events {
		if e.Kind == chaos.Refused {
			assert.NotEmpty(t, e.Op, "operation of a refusal in the story of %v", s.Key)
		}
	}
}

// assertCellIsTranslated checks that a stored cell has been translated to the current names.
func assertCellIsTranslated(t *testing.T, c report.Cell) {
	t.Helper()
	// A scheme that had kept an old name would not match the result of this lookup.
	scheme, _ := schemes.ByName(c.Scheme)
	assert.Equal(t, scheme.Name, c.Scheme, "scheme of %v", c.Key())
	assert.Contains(t, chaos.Guards(), c.Guard, "guard of %v", c.Key())

	faultNamesRedis, resourceIsRedis := strings.Contains(c.Fault, "redis"), c.Resource == "redis"
	assert.Equal(t, faultNamesRedis, resourceIsRedis, "%v has the resource %q", c.Key(), c.Resource)

	// A failure in the simulator has a plan that replays it, which must use the same names as its cell.
	if c.World == report.Sim && c.Verdict == chaos.Breaks {
		plan, err := sim.ParsePlan(c.Plan)
		about := fmt.Sprintf("%v has the plan %q: %v", c.Key(), c.Plan, err)
		assert.Equal(t, c.Scheme, plan.Scheme, about)
		assert.Equal(t, c.Fault, plan.Fault, about)
		assert.Equal(t, c.Guard, plan.Guard, about)
	}
}

// apidiff ignores struct tags, so only a stored file shows that a field of the JSON has kept its name.
func TestSaveKeepsTheFieldsOfStoredResults(t *testing.T) {
	onEachRelease(t, func(t *testing.T, folder string) {
		for _, run := range storedRuns(t, folder) {
			t.Run(filepath.Base(run.results), func(t *testing.T) {
				results, err := report.Load(run.results)
				require.NoError(t, err)
				saved := t.TempDir() + "/results.json"

				require.NoError(t, results.Save(saved))

				savedFields := jsonFields(t, saved)
				for field := range jsonFields(t, run.results) {
					assert.Contains(t, savedFields, field)
				}
			})
		}
	})
}

// jsonFields returns the path and the type of each value in a file, such as ".cells.runs (float64)".
func jsonFields(t *testing.T, file string) map[string]bool {
	t.Helper()
	data, err := os.ReadFile(file)
	require.NoError(t, err)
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

// copyFiles returns a new folder with the guarded files of a release, if it has any.
func copyFiles(t *testing.T, folder string) string {
	t.Helper()
	dir := t.TempDir()
	if _, err := os.Stat(folder + "/files"); err == nil {
		require.NoError(t, os.CopyFS(dir, os.DirFS(folder+"/files")))
	}
	return dir
}

// startMastersWithKeys starts masters with the keys that a release has stored. Each line of keys.txt
// is a Redis command, whose words may contain the escapes of a Go string.
func startMastersWithKeys(t *testing.T, folder string) []*masters.Master {
	t.Helper()
	all := startMasters(t, masters.NoPersistence)
	for _, m := range all {
		for _, line := range readLines(t, folder+"/keys.txt") {
			var command []any
			for word := range strings.FieldsSeq(line) {
				word, err := strconv.Unquote(`"` + word + `"`)
				require.NoError(t, err)
				command = append(command, word)
			}
			masterstest.Do(t, m.Client(), command...)
		}
	}
	return all
}

// startSentinel starts a Sentinel that knows the master as main, and puts its address into SENTINEL.
func startSentinel(t *testing.T, master *masters.Master) {
	t.Helper()
	s, err := master.NewSentinel("sentinel")
	require.NoError(t, err)
	t.Cleanup(func() { s.Close() })

	hostAndPort := strings.Replace(master.Addr(), ":", " ", 1)
	require.NoError(t, s.Start(testenv.Bounded(t), "sentinel monitor main "+hostAndPort+" 2\n"))
	t.Setenv("SENTINEL", s.Addr())
}
