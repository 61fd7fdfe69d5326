package report

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

var must = testenv.NoError

func newCell(expected, verdict chaos.Outcome) Cell {
	return Cell{World: "live", Scheme: "redlock", Fault: "gc-pause", Guard: chaos.NoGuard, Workload: "counter",
		Runs: 1, Overlaps: 1, Corruptions: 2, Reached: 1, Available: 1, Expected: expected, Verdict: verdict, Replay: "make chaos"}
}

func TestExitReturnsTheWorstStatus(t *testing.T) {
	asExpected := newCell(chaos.Breaks, chaos.Breaks)
	damage := newCell(chaos.Holds, chaos.Breaks)
	noDamage := newCell(chaos.Breaks, chaos.Holds)
	unreached := newCell(chaos.Breaks, chaos.Inconclusive)
	for _, test := range []struct {
		cells []Cell
		want  int
	}{
		{[]Cell{asExpected}, 0},
		{[]Cell{asExpected, damage}, 1},
		{[]Cell{asExpected, noDamage}, 1},
		{[]Cell{unreached, asExpected}, 2},
		{[]Cell{unreached, damage}, 1},
		{[]Cell{damage, unreached}, 1},
	} {
		if got := (Results{Cells: test.cells}).Exit(); got != test.want {
			t.Errorf("%v: exit %d, want %d", test.cells, got, test.want)
		}
	}
}

// The names are those that other programs read.
func TestSaveWritesTheDocumentedFields(t *testing.T) {
	path := filepath.Join(t.TempDir(), "new", "results.json")
	results := Results{Meta: Meta{Commit: "abc", Started: time.Unix(0, 0).UTC()}, Cells: []Cell{newCell(chaos.Breaks, chaos.Breaks)}}
	must(t, results.Save(path))
	data, err := os.ReadFile(path)
	must(t, err)
	var got struct {
		Meta  map[string]any
		Cells []map[string]any
	}
	must(t, json.Unmarshal(data, &got))
	for _, name := range strings.Fields("commit go redis nodes cpus started duration_s") {
		if _, ok := got.Meta[name]; !ok {
			t.Errorf("meta has no %q", name)
		}
	}
	fields := strings.Fields("world scheme fault guard workload runs overlaps corruptions refusals reached available expected verdict seed replay")
	for _, name := range fields {
		if _, ok := got.Cells[0][name]; !ok {
			t.Errorf("a cell has no %q", name)
		}
	}
	if len(got.Cells[0]) != len(fields) {
		t.Errorf("a cell has %d fields, want %d", len(got.Cells[0]), len(fields))
	}
	back, err := Load(path)
	if err != nil || back.Cells[0] != results.Cells[0] || back.Meta != results.Meta {
		t.Errorf("read back: %+v, %v", back, err)
	}
}

func TestSaveLeavesNoPartialFile(t *testing.T) {
	dir := t.TempDir()
	must(t, os.Mkdir(filepath.Join(dir, "results.json"), 0o755))
	if err := (Results{}).Save(filepath.Join(dir, "results.json")); err == nil {
		t.Error("a folder was overwritten")
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 1 {
		t.Errorf("left behind: %v, %v", entries, err)
	}
	if _, err := Load(filepath.Join(dir, "none.json")); err == nil {
		t.Error("a file that is not there was read")
	}
}

func TestSummaryListsFailures(t *testing.T) {
	for _, test := range []struct {
		cell Cell
		want string
	}{
		{Cell{Verdict: chaos.Breaks, Overlaps: 1, Corruptions: 2, Repeated: 2}, "breaks (1 overlap, 2 corrupted)"},
		{Cell{Verdict: chaos.Breaks, Workload: string(chaos.Stock), Repeated: 2}, "breaks (items sold twice)"},
		{Cell{Verdict: chaos.Breaks, Workload: string(chaos.Counter), Repeated: 2}, "breaks (2 written twice)"},
		{Cell{Verdict: chaos.Breaks, Refusals: 1, Others: "1 gave up waiting"}, "breaks (1 refused, 1 gave up waiting)"},
		{Cell{Verdict: chaos.Holds}, "holds"},
	} {
		test.cell.Expected = test.cell.Verdict
		if got := test.cell.summary(); got != test.want {
			t.Errorf("%+v: %q, want %q", test.cell, got, test.want)
		}
	}
}

func TestAddKeepsTheBreakWithTheFewestFaults(t *testing.T) {
	held, three, one := newCell(chaos.Breaks, chaos.Holds), newCell(chaos.Breaks, chaos.Breaks), newCell(chaos.Breaks, chaos.Breaks)
	three.Faults, three.Replay = 3, "three"
	one.Faults, one.Replay = 1, "one"
	var merged Results
	for _, c := range []Cell{held, three, one, three} {
		merged.Add(Results{Cells: []Cell{c}})
	}
	if got := merged.Cells[0]; got.Faults != 1 || got.Replay != "one" {
		t.Errorf("%d faults, replayed by %q", got.Faults, got.Replay)
	}
}
