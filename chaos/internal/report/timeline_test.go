package report

import (
	"cmp"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/report/internal/histories"
)

// A timeline has a row for each event, and columns for the clients (1, 2, ...) and masters (A, B,
// ...). In the fixture histories.UnfencedPause, client 1 pauses past its lease, and then overwrites client 2's
// update. In histories.FencedPause, a guard refuses that write.

// describeColumn describes the bars or bands in each row of a timeline's column, such as "lease",
// "lease begins", or "" for an empty row.
func describeColumn(l timeline, name string, segmentsOf func(timelineCell) []segment) (rows []string) {
	column := slices.IndexFunc(l.Columns, func(c column) bool { return c.Name == name })
	for _, row := range l.Rows {
		var segments []string
		for _, s := range segmentsOf(row.Cells[column]) {
			kind := cmp.Or(s.Kind, "unnamed") // must not look like an empty row
			segments = append(segments, strings.TrimSpace(kind+" "+s.Edge))
		}
		rows = append(rows, strings.Join(segments, ", "))
	}
	return rows
}

// Bars show the time in the critical section, and bands show faults.
func barsOf(c timelineCell) []segment  { return c.Bars }
func bandsOf(c timelineCell) []segment { return c.Bands }

// A bar changes from "lease" to "past" if its client keeps working after the lease has expired.
func TestTimelineShowsAHolderThatOutlastsItsLease(t *testing.T) {
	want := []struct{ event, client1, client2 string }{
		{event: "1 asks"},
		{event: "1 acquires", client1: "lease begins"},
		{event: "1 reads", client1: "lease"},
		{event: "1 pauses", client1: "lease"},
		{event: "1's lease expires", client1: "lease ends, past begins"},
		{event: "the script notes the expiry", client1: "past"},
		{event: "2 asks", client1: "past"},
		{event: "2 acquires", client1: "past", client2: "lease begins"},
		{event: "2 reads", client1: "past", client2: "lease"},
		{event: "2 writes", client1: "past", client2: "lease"},
		{event: "1 resumes", client1: "past", client2: "lease"},
		{event: "1 writes", client1: "past", client2: "lease"},
		{event: "2 leaves", client1: "past", client2: "lease ends"},
		{event: "1 leaves", client1: "past ends"},
	}

	picture := newTimeline(histories.UnfencedPause(), chaos.NoGuard)

	require.Len(t, picture.Rows, len(want))
	client1, client2 := describeColumn(picture, "1", barsOf), describeColumn(picture, "2", barsOf)
	for i, row := range want {
		assert.Equal(t, row.client1, client1[i], "client 1's bar when %s", row.event)
		assert.Equal(t, row.client2, client2[i], "client 2's bar when %s", row.event)
	}
}

func TestTimelineEndsTheBarWhenTheHolderLeaves(t *testing.T) {
	h := chaos.History{
		{At: 1 * ms, Actor: "1", Kind: chaos.Acquired, Until: 50 * ms},
		{At: 9 * ms, Actor: "1", Kind: chaos.Left},
		{At: 90 * ms, Actor: "2", Kind: chaos.Asked},
	}

	picture := newTimeline(h, chaos.NoGuard)

	assert.Equal(t, []string{"lease begins", "lease ends", ""}, describeColumn(picture, "1", barsOf))
}

func TestTimelineShowsHowLongFaultsLast(t *testing.T) {
	event := func(actor string, kind chaos.Kind, fault chaos.FaultKind) chaos.Event {
		return chaos.Event{Actor: actor, Kind: kind, Fault: fault}
	}
	clockJumps := func(d time.Duration) chaos.Event {
		return chaos.Event{Actor: "C", Kind: chaos.Began, Fault: "clock", FaultName: "clock", Amount: d}
	}
	partition := func(kind chaos.Kind, peers string) chaos.Event {
		return chaos.Event{Actor: "1", Kind: kind, Fault: "partition", Peers: peers}
	}
	paused, resumed := event("1", chaos.Began, "pause"), event("1", chaos.Ended, "pause")
	oneAsks, twoAsks := event("1", chaos.Asked, ""), event("2", chaos.Asked, "")

	tests := []struct {
		name    string
		history chaos.History
		column  string
		want    []string // for each event
	}{
		{
			name:    "recorded end",
			history: chaos.History{paused, resumed, oneAsks},
			column:  "1",
			want:    []string{"pause begins", "pause ends", ""},
		},
		{
			name:    "another fault's end",
			history: chaos.History{event("1", chaos.Began, "clock"), paused, resumed},
			column:  "1",
			want:    []string{"clock begins", "clock, pause begins", "clock, pause ends"},
		},
		{
			name:    "a pause ends when the client acts",
			history: chaos.History{paused, twoAsks, oneAsks, event("1", chaos.Denied, "")},
			column:  "1",
			want:    []string{"pause begins", "pause", "pause ends", ""},
		},
		{
			name:    "data loss is instantaneous",
			history: chaos.History{event("C", chaos.Began, "memory"), oneAsks},
			column:  "C",
			want:    []string{"memory once", ""},
		},
		{
			name:    "a clock stays wrong",
			history: chaos.History{event("C", chaos.Began, "clock"), oneAsks},
			column:  "C",
			want:    []string{"clock begins", "clock"},
		},
		{
			name:    "a clock jumps back",
			history: chaos.History{clockJumps(time.Minute), oneAsks, clockJumps(-time.Minute), oneAsks},
			column:  "C",
			want:    []string{"clock begins", "clock", "clock ends", ""},
		},
		{
			name:    "a partition heals one master at a time",
			history: chaos.History{partition(chaos.Began, "D, E"), partition(chaos.Ended, "E"), partition(chaos.Ended, "D"), oneAsks},
			column:  "1",
			want:    []string{"partition begins", "partition", "partition ends", ""},
		},
		{
			name: "a plan's partition lasts as long as planned",
			history: chaos.History{
				{Actor: "C", Kind: chaos.Began, Fault: "partition", Amount: 5 * ms}, {At: 4 * ms}, {At: 5 * ms}, {At: 6 * ms},
			},
			column: "C",
			want:   []string{"partition begins", "partition", "partition ends", ""},
		},
		{
			name: "a master is up and has no replica after a failover",
			history: chaos.History{
				{Actor: "C", Kind: chaos.Began, Fault: "partition", FaultName: "cut-replica"},
				{Actor: "C", Kind: chaos.Began, Fault: "kill", FaultName: "forget"},
				oneAsks,
			},
			column: "C",
			want:   []string{"partition begins", "partition ends, kill once", ""},
		},
		{
			name:    "a plan's hang lasts as long as planned",
			history: chaos.History{{Actor: "C", Kind: chaos.Began, Fault: "pause", Amount: 5 * ms}, {At: 5 * ms}, {At: 6 * ms}},
			column:  "C",
			want:    []string{"pause begins", "pause ends", ""},
		},
		{
			name: "a promotion ends a kill",
			history: chaos.History{
				{Actor: "A", Kind: chaos.Began, Fault: "kill", FaultName: "kill"},
				{Actor: "A", Kind: chaos.Began, Fault: "memory", FaultName: "forget"},
				oneAsks,
			},
			column: "A",
			want:   []string{"kill begins", "kill ends, memory once", ""},
		},
		{
			name:    "a killed client stays dead",
			history: chaos.History{twoAsks, event("1", chaos.Died, "kill"), twoAsks},
			column:  "1",
			want:    []string{"", "kill begins", "kill"},
		},
		{
			name:    "fault without a kind",
			history: chaos.History{event("1", chaos.Began, ""), oneAsks},
			column:  "1",
			want:    []string{"other once", ""},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			picture := newTimeline(tt.history, chaos.NoGuard)

			assert.Equal(t, tt.want, describeColumn(picture, tt.column, bandsOf))
		})
	}
}

func TestTimelineMarksFailures(t *testing.T) {
	oneAtATime := chaos.History{
		{Actor: "1", Kind: chaos.Acquired},
		{Actor: "1", Kind: chaos.Died},
		{Actor: "2", Kind: chaos.Acquired},
		{Actor: "2", Kind: chaos.Acquired}, // a client does not overlap with itself
		{Actor: "2", Kind: chaos.Left},
		{Actor: "3", Kind: chaos.Acquired},
	}

	tests := []struct {
		name    string
		history chaos.History
		want    []string
	}{
		{name: "without a guard", history: histories.UnfencedPause(), want: []string{
			"two holders", "lost update: overwrites client 2's write", "stale write",
		}},
		{name: "with a guard", history: histories.FencedPause(), want: []string{"two holders", "refused"}},
		{name: "one living holder at a time", history: oneAtATime, want: nil},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			marks := labelsOf(newTimeline(tt.history, chaos.NoGuard), "overlap", "damage", "refused")

			assert.Equal(t, tt.want, marks)
		})
	}
}

// countRows returns the number of rows whose text contains part.
func countRows(l timeline, part string) (n int) {
	for _, row := range l.Rows {
		if strings.Contains(row.Text, part) {
			n++
		}
	}
	return n
}

// A long timeline omits its middle, which is where histories.Long has its only lost update.
func TestTimelineKeepsALostUpdateWhenItOmitsEvents(t *testing.T) {
	picture := newTimeline(histories.Long(), chaos.NoGuard)

	assert.LessOrEqual(t, len(picture.Rows), maxRows+maxRows/4, "the limit, plus the final rows that always stay")
	assert.Positive(t, countRows(picture, "events omitted"))
	assert.Contains(t, labelsOf(picture, "damage"), "lost update: overwrites client 3's write")
}

// Stories are loaded from files, which another version of the harness may have written. No sequence of
// three malformed events may cause a panic or lose a row.
func TestTimelineAcceptsAnyHistory(t *testing.T) {
	strange := []chaos.Event{
		{},
		{Kind: "no such kind"},
		{Actor: "resource", Kind: chaos.Wrote, Lost: true},
		{Actor: "masters", Kind: chaos.Acquired},
		{Actor: "C", Kind: chaos.Acquired, Until: -time.Second},
		{Actor: "1", Kind: chaos.Acquired, At: -5, Until: 1 << 62},
		{Actor: "1", Kind: chaos.Left},
		{Actor: "1", Kind: chaos.Ended, Fault: "clock"},
		{Actor: "1", Kind: chaos.Began, FaultName: "late-write"},
		{Actor: "1", Kind: chaos.Ended, Op: chaos.Wrote},
		{Actor: "\xff", Kind: chaos.Began},
	}

	for _, first := range strange {
		for _, second := range strange {
			for _, third := range strange {
				h := chaos.History{first, second, third}
				require.GreaterOrEqual(t, len(newTimeline(h, chaos.NoGuard).Rows), len(h), "rows for the history:\n%v", h)
			}
		}
	}

	assert.Empty(t, newTimeline(nil, chaos.NoGuard).Rows)
}

// The timeline adds a row of its own when a lease expires, but must not if the history already has
// one.
func TestTimelineShowsALeaseExpiryOnce(t *testing.T) {
	granted := chaos.Event{At: 1 * ms, Actor: "1", Kind: chaos.Acquired, Until: 50 * ms}
	died := chaos.Event{At: 9 * ms, Actor: "1", Kind: chaos.Died}
	expired := chaos.Event{At: 51 * ms, Actor: "1", Kind: chaos.Expired, Text: "its lease is over"}
	left := chaos.Event{At: 60 * ms, Actor: "1", Kind: chaos.Left}

	lateHolder := newTimeline(chaos.History{granted, expired, left}, chaos.NoGuard)
	deadHolder := newTimeline(chaos.History{granted, died, expired}, chaos.NoGuard)

	assert.Equal(t, 1, countRows(lateHolder, "its lease"))
	assert.Equal(t, 1, countRows(deadHolder, "its lease"))
}

// A search cell's counts are totals over all schedules, but its story shows only one of them.
func TestSearchStoryCountsOnlyItsOwnSchedule(t *testing.T) {
	c := Cell{World: Sim, Guard: chaos.NoGuard, Verdict: chaos.Breaks, Runs: 512, Overlaps: 22, Corruptions: 9}

	view := newCellView(c, &Story{Events: histories.UnfencedPause()})

	assert.Equal(t, "breaks (1 overlap, 1 corrupted)", view.Summary)
}

// The events of these stories lack the fields from which most labels are made.
func TestTimelineRendersStoredStories(t *testing.T) {
	paths, err := filepath.Glob("../../../internal/suites/stored/testdata/results/*/*-stories.json")
	require.NoError(t, err)
	require.NotEmpty(t, paths)

	for _, path := range paths {
		stories, err := LoadStories(path)
		require.NoError(t, err)
		for _, s := range stories {
			view := newCellView(Cell{World: Live, Guard: s.Guard}, &s)

			require.NoError(t, pageTemplate.ExecuteTemplate(io.Discard, "timeline", view), path)
			assert.NotContains(t, labelsOf(view.Timeline), "", "%s: %v", path, s.Key)
		}
	}
}
