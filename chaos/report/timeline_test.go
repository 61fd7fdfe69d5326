package report

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// describeColumn returns the segments of a column, row by row: "-" for none.
func describeColumn(l timeline, name string, of func(timelineCell) []segment) string {
	column := slices.IndexFunc(l.Columns, func(c column) bool { return c.Name == name })
	var words []string
	for _, row := range l.Rows {
		word := "-"
		for i, s := range of(row.Cells[column]) {
			if i == 0 {
				word = ""
			}
			word += s.Kind
			if s.Edge != "" {
				word += ":" + s.Edge
			}
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

func barsOf(c timelineCell) []segment  { return c.Bars }
func bandsOf(c timelineCell) []segment { return c.Bands }

func TestTimelineShowsAHolderThatOutlastsItsLease(t *testing.T) {
	picture := newTimeline(gcPause(false))
	const first = "- lease:begins lease lease lease:endspast:begins past past past past past past past past past:ends"
	if got := describeColumn(picture, "1", barsOf); got != first {
		t.Errorf("client 1:\n%s, want\n%s", got, first)
	}
	const second = "- - - - - - - lease:begins lease lease lease lease lease:ends -"
	if got := describeColumn(picture, "2", barsOf); got != second {
		t.Errorf("client 2:\n%s, want\n%s", got, second)
	}
}

func TestTimelineEndsTheBarWhenTheHolderLeaves(t *testing.T) {
	h := chaos.History{
		{At: 1 * ms, Actor: "1", Kind: chaos.Acquired, Until: 50 * ms},
		{At: 9 * ms, Actor: "1", Kind: chaos.Left},
		{At: 90 * ms, Actor: "2", Kind: chaos.Asked},
	}
	if got := describeColumn(newTimeline(h), "1", barsOf); got != "lease:begins lease:ends -" {
		t.Errorf("client 1: %s", got)
	}
}

func TestTimelineShowsHowLongFaultsLast(t *testing.T) {
	event := func(actor string, kind chaos.Kind, fault chaos.FaultKind) chaos.Event {
		return chaos.Event{Actor: actor, Kind: kind, Fault: fault}
	}
	for _, test := range []struct {
		name, lane, want string
		h                chaos.History
	}{
		{"recorded end", "1", "pause:begins pause:ends -", chaos.History{
			event("1", chaos.Began, "pause"), event("1", chaos.Ended, "pause"), event("1", chaos.Asked, "")}},
		{"another fault's end", "1", "clock:begins clockpause:begins clockpause:ends", chaos.History{
			event("1", chaos.Began, "clock"), event("1", chaos.Began, "pause"), event("1", chaos.Ended, "pause")}},
		{"who is stopped does nothing", "1", "pause:begins pause pause:ends -", chaos.History{
			event("1", chaos.Began, "pause"), event("2", chaos.Asked, ""), event("1", chaos.Asked, ""), event("1", chaos.Denied, "")}},
		{"memory is lost in a moment", "C", "memory:once -", chaos.History{
			event("C", chaos.Began, "memory"), event("1", chaos.Asked, "")}},
		{"a clock stays wrong", "C", "clock:begins clock", chaos.History{
			event("C", chaos.Began, "clock"), event("1", chaos.Asked, "")}},
		{"the dead stay dead", "1", "- kill:begins kill", chaos.History{
			event("2", chaos.Asked, ""), event("1", chaos.Died, "kill"), event("2", chaos.Asked, "")}},
		{"no kind", "1", "other:once -", chaos.History{
			event("1", chaos.Began, ""), event("1", chaos.Asked, "")}},
	} {
		if got := describeColumn(newTimeline(test.h), test.lane, bandsOf); got != test.want {
			t.Errorf("%s: %s, want %s", test.name, got, test.want)
		}
	}
}

func TestTimelineMarksFailures(t *testing.T) {
	marked := func(h chaos.History) (marks []string) {
		for _, row := range newTimeline(h).Rows {
			for _, b := range row.Badges {
				marks = append(marks, b.Text)
			}
		}
		return marks
	}
	if got := marked(gcPause(false)); !slices.Equal(got, []string{"two holders", "lost update", "stale write"}) {
		t.Errorf("without a guard: %q", got)
	}
	if got := marked(gcPause(true)); !slices.Equal(got, []string{"two holders", "refused"}) {
		t.Errorf("with one: %q", got)
	}
	dead := chaos.History{
		{Actor: "1", Kind: chaos.Acquired}, {Actor: "1", Kind: chaos.Died}, {Actor: "2", Kind: chaos.Acquired},
		{Actor: "2", Kind: chaos.Acquired}, {Actor: "2", Kind: chaos.Left}, {Actor: "3", Kind: chaos.Acquired},
	}
	if got := marked(dead); len(got) > 0 {
		t.Errorf("nobody was inside twice, but it says %q", got)
	}
}

func TestTimelineKeepsALostUpdateWhenItOmitsEvents(t *testing.T) {
	picture := newTimeline(longHistory())
	if n := len(picture.Rows); n > maxRows+maxRows/4 {
		t.Errorf("%d rows", n)
	}
	damage, left := false, false
	for _, row := range picture.Rows {
		damage = damage || slices.Contains(row.Badges, badge{"damage", "lost update"})
		left = left || strings.Contains(row.Text, "events omitted")
	}
	if !damage || !left {
		t.Errorf("the damage is there: %v; it says that something is left out: %v", damage, left)
	}
}

// Stories come from files, and may be of another version of the harness.
func TestTimelineAcceptsAnyHistory(t *testing.T) {
	strange := []chaos.Event{
		{}, {Kind: "no such kind"}, {Actor: "resource", Kind: chaos.Wrote, Lost: true}, {Actor: "masters", Kind: chaos.Acquired},
		{Actor: "C", Kind: chaos.Acquired, Until: -time.Second}, {Actor: "1", Kind: chaos.Acquired, At: -5, Until: 1 << 62},
		{Actor: "1", Kind: chaos.Left}, {Actor: "1", Kind: chaos.Ended, Fault: "clock"}, {Actor: "\xff", Kind: chaos.Began},
	}
	for i := range strange {
		for j := range strange {
			for k := range strange {
				h := chaos.History{strange[i], strange[j], strange[k]}
				if rows := newTimeline(h).Rows; len(rows) < len(h) {
					t.Fatalf("%v: %d rows", h, len(rows))
				}
			}
		}
	}
	if rows := newTimeline(nil).Rows; len(rows) != 0 {
		t.Errorf("nothing happened, in %d rows", len(rows))
	}
}

func TestTimelineShowsALeaseExpiryOnce(t *testing.T) {
	expired := chaos.Event{At: 51 * ms, Actor: "1", Kind: chaos.Expired, Text: "its lease is over"}
	told := func(h chaos.History) (n int) {
		for _, row := range newTimeline(h).Rows {
			if strings.Contains(row.Text, "its lease") {
				n++
			}
		}
		return n
	}
	granted, died, end := chaos.Event{At: 1 * ms, Actor: "1", Kind: chaos.Acquired, Until: 50 * ms}, chaos.Event{At: 9 * ms, Actor: "1", Kind: chaos.Died},
		chaos.Event{At: 60 * ms, Actor: "1", Kind: chaos.Left}
	for name, h := range map[string]chaos.History{"outstayed": {granted, expired, end}, "of who died": {granted, died, expired}} {
		if n := told(h); n != 1 {
			t.Errorf("%s: %d times", name, n)
		}
	}
}

func TestStoryOfASearchCountsOnlyItsOwnSchedule(t *testing.T) {
	c := Cell{World: Sim, Guard: chaos.NoGuard, Verdict: chaos.Breaks, Runs: 512, Overlaps: 22, Corruptions: 9}
	if got := newCellView(c, &Story{Events: gcPause(false)}).Summary; got != "breaks (1 overlap, 1 corrupted)" {
		t.Error(got)
	}
}
