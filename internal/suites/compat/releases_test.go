//go:build unix && outside

package compat

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/chaos/report"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/chaos/sim"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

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
	tags := "-tags=" + os.Getenv("QUORUMLOCK_TAGS") // see .ci/run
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
		mustRun(t, root, append([]string{"make", "-n"}, readLines(t, folder+"/targets.txt")...)...)
		for _, line := range readLines(t, folder+"/flags.txt") {
			mustRun(t, t.TempDir(), append(strings.Fields(line), "--help")...) // the flags are parsed first
		}
		masterstest.Need(t, masters.Process)
		startSentinel(t, startMastersWithKeys(t, folder)[0])
		mustRun(t, copyFiles(t, folder), "sh", "-ex", folder+"/commands.sh", folder)
	})
}

// copyFiles returns a new folder with the guarded files of a release, if it has any.
func copyFiles(t *testing.T, folder string) string {
	dir := t.TempDir()
	if _, err := os.Stat(folder + "/files"); err == nil {
		must(t, os.CopyFS(dir, os.DirFS(folder+"/files")))
	}
	return dir
}

func startMastersWithKeys(t *testing.T, folder string) []*masters.Master {
	all := startMasters(t, masters.NoPersistence)
	for _, m := range all {
		for _, line := range readLines(t, folder+"/keys.txt") {
			var command []any
			for word := range strings.FieldsSeq(line) {
				word, err := strconv.Unquote(`"` + word + `"`)
				must(t, err)
				command = append(command, word)
			}
			masterstest.Do(t, m.Client(), command...)
		}
	}
	return all
}

// startSentinel starts a Sentinel that knows the master as main, and puts its address into SENTINEL.
func startSentinel(t *testing.T, master *masters.Master) {
	s, err := master.NewSentinel("sentinel")
	must(t, err)
	t.Cleanup(func() { s.Close() })
	must(t, s.Start(testenv.Bounded(t), "sentinel monitor main "+strings.Replace(master.Addr(), ":", " ", 1)+" 2\n"))
	t.Setenv("SENTINEL", s.Addr())
}

func TestLoadTranslatesTheFilesOfTheHarness(t *testing.T) {
	onEachRelease(t, func(t *testing.T, folder string) {
		for _, file := range mustGlob(t, folder+"/*-stories.json") {
			results, err := report.Load(strings.TrimSuffix(file, "-stories.json") + ".json")
			must(t, err)
			for _, c := range results.Cells {
				checkCell(t, c)
			}
			stories, err := report.LoadStories(file)
			must(t, err)
			for _, s := range stories {
				if !slices.ContainsFunc(results.Cells, func(c report.Cell) bool { return c.Key() == s.Key }) {
					t.Errorf("the story of %v has no cell", s.Key)
				}
				if slices.ContainsFunc(s.Events, func(e chaos.Event) bool { return e.Kind == chaos.Refused && e.Op == "" }) {
					t.Errorf("the story of %v has a refusal without its operation", s.Key)
				}
			}
		}
	})
}

func checkCell(t *testing.T, c report.Cell) {
	if scheme, _ := schemes.ByName(c.Scheme); scheme.Name != c.Scheme || !slices.Contains(chaos.Guards(), c.Guard) {
		t.Errorf("%v has an unknown name", c.Key())
	}
	if strings.Contains(c.Fault, "redis") != (c.Resource == "redis") {
		t.Errorf("%v has the resource %q", c.Key(), c.Resource)
	}
	if c.World == report.Sim && c.Verdict == chaos.Breaks {
		if p, err := sim.ParsePlan(c.Plan); p.Scheme != c.Scheme || p.Fault != c.Fault || p.Guard != c.Guard {
			t.Errorf("%v has the plan %q: %v", c.Key(), c.Plan, err)
		}
	}
}

// apidiff ignores struct tags, so only a stored file shows that a field of the JSON has kept its name.
func TestSaveKeepsTheFieldsOfStoredResults(t *testing.T) {
	onEachRelease(t, func(t *testing.T, folder string) {
		for _, file := range mustGlob(t, folder+"/*-stories.json") {
			stored, saved := strings.TrimSuffix(file, "-stories.json")+".json", t.TempDir()+"/results.json"
			results, err := report.Load(stored)
			must(t, err)
			must(t, results.Save(saved))
			got := jsonFields(t, saved)
			for field := range jsonFields(t, stored) {
				if !got[field] {
					t.Errorf("%s has lost %s", filepath.Base(stored), field)
				}
			}
		}
	})
}

// jsonFields returns the path and the type of each value in a file, such as ".cells.runs (float64)".
func jsonFields(t *testing.T, file string) map[string]bool {
	data, err := os.ReadFile(file)
	must(t, err)
	var whole any
	must(t, json.Unmarshal(data, &whole))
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
