package report

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
)

// These are the exit statuses of the harness.
const (
	exitOK           = 0
	exitUnexpected   = 1
	exitInconclusive = 2
)

// newCell returns a cell of redlock in gc-pause, without a guard.
func newCell(expected, verdict chaos.Outcome) Cell {
	return Cell{
		World: Live, Scheme: "redlock", Fault: "gc-pause", Guard: chaos.NoGuard, Workload: "counter",
		Runs: 1, Overlaps: 1, Corruptions: 2, Reached: 1, Available: 1,
		Expected: expected, Verdict: verdict, Replay: "make chaos",
	}
}

func TestExitReturnsTheWorstStatus(t *testing.T) {
	asExpected := Cell{Expected: chaos.Breaks, Verdict: chaos.Breaks}
	unexpectedBreak := Cell{Expected: chaos.Holds, Verdict: chaos.Breaks}
	missingBreak := Cell{Expected: chaos.Breaks, Verdict: chaos.Holds}
	inconclusive := Cell{Expected: chaos.Breaks, Verdict: chaos.Inconclusive}

	tests := []struct {
		name  string
		cells []Cell
		want  int
	}{
		{name: "as expected", cells: []Cell{asExpected}, want: exitOK},
		{name: "unexpected break", cells: []Cell{asExpected, unexpectedBreak}, want: exitUnexpected},
		{name: "missing break", cells: []Cell{asExpected, missingBreak}, want: exitUnexpected},
		{name: "inconclusive", cells: []Cell{inconclusive, asExpected}, want: exitInconclusive},
		{name: "break after an inconclusive run", cells: []Cell{inconclusive, unexpectedBreak}, want: exitUnexpected},
		{name: "break before an inconclusive run", cells: []Cell{unexpectedBreak, inconclusive}, want: exitUnexpected},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.want, Results{Cells: tt.cells}.Exit())
		})
	}
}

// Other programs depend on these field names.
func TestSaveWritesTheDocumentedFields(t *testing.T) {
	path := filepath.Join(t.TempDir(), "new", "results.json")
	results := Results{
		Meta:  Meta{Commit: "abc", Started: time.Unix(0, 0).UTC()},
		Cells: []Cell{newCell(chaos.Breaks, chaos.Breaks)},
	}

	require.NoError(t, results.Save(path))

	data, err := os.ReadFile(path)
	require.NoError(t, err)
	var got struct {
		Meta  map[string]any
		Cells []map[string]any
	}
	require.NoError(t, json.Unmarshal(data, &got))

	for _, name := range []string{"commit", "go", "redis", "nodes", "cpus", "started", "duration_s"} {
		assert.Contains(t, got.Meta, name)
	}
	cellFields := []string{
		"world", "scheme", "fault", "guard", "workload", "runs", "overlaps", "corruptions", "refusals",
		"reached", "available", "expected", "verdict", "seed", "replay",
	}
	assert.ElementsMatch(t, cellFields, slices.Collect(maps.Keys(got.Cells[0])))

	loaded, err := Load(path)
	require.NoError(t, err)
	assert.Equal(t, results.Cells, loaded.Cells)
	assert.Equal(t, results.Meta, loaded.Meta)
}

func TestSaveLeavesNoPartialFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "results.json")
	require.NoError(t, os.Mkdir(path, 0o755))

	err := Results{}.Save(path)

	assert.Error(t, err, "a folder is in the way")
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	assert.Len(t, entries, 1, "only the folder may remain")
}

func TestLoadRefusesAHugeFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "results.json")
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	require.NoError(t, os.Truncate(path, 256<<20+1))

	_, err := Load(path)

	assert.ErrorContains(t, err, "limit of 256 MiB")
}

func TestLoadReportsAMissingFile(t *testing.T) {
	_, err := Load(filepath.Join(t.TempDir(), "none.json"))

	assert.Error(t, err)
}

func TestSummaryListsFailures(t *testing.T) {
	tests := []struct {
		name string
		cell Cell
		want string
	}{
		{
			name: "corruptions hide repeated values",
			cell: Cell{Verdict: chaos.Breaks, Overlaps: 1, Corruptions: 2, Repeated: 2},
			want: "breaks (1 overlap, 2 corrupted)",
		},
		{
			name: "repeated values in a stock",
			cell: Cell{Verdict: chaos.Breaks, Workload: string(chaos.Stock), Repeated: 2},
			want: "breaks (items sold twice)",
		},
		{
			name: "repeated values in a counter",
			cell: Cell{Verdict: chaos.Breaks, Workload: string(chaos.Counter), Repeated: 2},
			want: "breaks (2 written twice)",
		},
		{
			name: "refusals and other failures",
			cell: Cell{Verdict: chaos.Breaks, Refusals: 1, Others: "1 gave up waiting"},
			want: "breaks (1 refused, 1 gave up waiting)",
		},
		{
			name: "no failures",
			cell: Cell{Verdict: chaos.Holds},
			want: "holds",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			cell := tt.cell
			cell.Expected = cell.Verdict // otherwise the summary also names the expected outcome

			assert.Equal(t, tt.want, cell.summary())
		})
	}
}

// Each shard of a search has its own result for the same cell, and Add merges them into one.
func TestAddKeepsABreakThatNeededNoFault(t *testing.T) {
	merged := Results{Cells: []Cell{newCell(chaos.Holds, chaos.Holds)}}

	merged.Add(Results{Cells: []Cell{newCell(chaos.Holds, chaos.Breaks)}})

	assert.Equal(t, chaos.Breaks, merged.Cells[0].Verdict)
}

func TestAddKeepsTheBreakWithTheFewestFaults(t *testing.T) {
	const expected = chaos.Breaks
	held := newCell(expected, chaos.Holds)
	threeFaults := newCell(expected, chaos.Breaks)
	threeFaults.Faults, threeFaults.Replay = 3, "three"
	oneFault := newCell(expected, chaos.Breaks)
	oneFault.Faults, oneFault.Replay = 1, "one"
	shards := []Cell{held, threeFaults, oneFault, threeFaults} // the best break is neither first nor last

	var merged Results
	for _, c := range shards {
		merged.Add(Results{Cells: []Cell{c}})
	}

	assert.Equal(t, 1, merged.Cells[0].Faults)
	assert.Equal(t, "one", merged.Cells[0].Replay)
}
