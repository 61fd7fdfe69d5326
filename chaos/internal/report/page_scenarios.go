package report

import (
	"slices"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
)

// A scenarioView shows a row of the overview table in pictures, which the reader sees without
// unfolding anything.
type scenarioView struct {
	ID, Heading, Script, Source string
	Figures                     []figureView
}

// A figureView is the timeline of one run, without the sentence for each event.
type figureView struct {
	cellView
	Title, Result string
	Record        string // the anchor of the run's full record; "" if the run was simulated
}

// A setup is a lock and a guard, with the title of their picture.
type setup struct {
	title, scheme string
	guard         chaos.Guard
}

var (
	redlockAlone  = setup{"Redlock, lock alone", fiveMasters, chaos.NoGuard}
	redlockFenced = setup{"Redlock with fencing", fiveMasters, chaos.GuardReadsWrites}
)

// illustrations has, for each scenario of the overview table, two setups that differ in what decides
// the scenario. A script says only what the harness does, because the outcome must come from the run.
var illustrations = map[string]struct {
	script string
	setups [2]setup
}{
	"gc-pause": {
		"Client 1 gets the lock, reads the counter, and is paused, as by a garbage collector. Its lease expires, " +
			"and client 2 takes its turn. Then client 1 resumes, and writes.",
		[2]setup{redlockAlone, redlockFenced},
	},
	"delayed-write": {
		"Client 1 sends its write in time, but the network delays it. The lease expires, and client 2 takes its turn. " +
			"Then the old write arrives.",
		[2]setup{redlockAlone, redlockFenced},
	},
	pauseInAcquire: {
		"Client 1 is paused before it reads the masters' grants. They expire, and client 2 takes its turn. " +
			"Then client 1 reads the old grants. Redlock checks the elapsed time here, and a plain SET NX lock does not.",
		[2]setup{{"A plain SET NX lock", plainLock, chaos.NoGuard}, redlockAlone},
	},
	"clock-jump": {
		"A partition leaves client 1 with a bare majority. The clock of one of its masters jumps past the lease, " +
			"so that master drops the key. Client 2 then asks that master and the remaining ones.",
		[2]setup{redlockAlone, redlockFenced},
	},
	overview.EmptyRestart: {
		"A partition leaves client 1 with a bare majority. One of its masters is killed, and restarts without its data. " +
			"Client 2 then asks that master and the remaining ones.",
		[2]setup{
			{"Redlock as published", publishedLock, chaos.NoGuard},
			{"quorumlock's Redlock, lock alone", fiveMasters, chaos.NoGuard},
		},
	},
	overview.ServerDies: {
		"Client 1 gets the lock, and one of its servers dies. One Redis fails over to a replica that lacks the lock. " +
			"Redlock has no replicas, and a partition has left client 1 with a bare majority. Then client 2 asks for the lock.",
		[2]setup{{"One Redis, lock alone", oneMaster, chaos.NoGuard}, redlockAlone},
	},
	wrongClockThenLoss: { // see Results.rows
		"This scenario attacks quorumlock's tokens, which rely on the clocks after data loss. A master's clock is wrong " +
			"for a while. Later, a replica that lacks the last grant replaces the master.",
		[2]setup{redlockAlone, redlockFenced},
	},
	overview.ServerDown: {
		"One master is killed, and a client asks for the free lock. Later, the master returns.",
		[2]setup{{"One Redis", oneMaster, chaos.NoGuard}, redlockAlone},
	},
}

// illustrate returns the rows of the overview table for which a run can be drawn.
func (p page) illustrate(r Results, ids ids) (all []scenarioView) {
	for _, row := range r.rows() {
		illustration := illustrations[row.Scenario]
		v := scenarioView{ID: ids.make("scenario", row.Scenario), Heading: row.Label, Script: illustration.script}
		_, v.Source = grid{world: Live}.describe(row.Scenario)
		if row.Scenario == overview.EmptyRestart && r.delayHelps() { // no event shows why client 2 is refused
			v.Script += " Unlike the published algorithm, quorumlock gives the restarted master no vote for one lease."
		}
		for _, s := range illustration.setups {
			if f := p.figure(r, row.Scenario, s); len(f.Timeline.Rows) > 0 {
				f.ID = ids.make("figure")
				v.Figures = append(v.Figures, f)
			}
		}
		if len(v.Figures) > 0 {
			all = append(all, v)
		}
	}
	return all
}

// figure returns the picture of a scenario in a setup. Its timeline is empty if the run is missing.
func (p page) figure(r Results, scenario string, s setup) figureView {
	f := figureView{Title: s.title}
	c := r.liveCell(scenario, r.sizedName(s.scheme), s.guard)
	var events chaos.History
	if c.impossible() { // the table shows the simulation's result instead, so the picture does too
		c, events = c.simulated()
		f.Title += " (simulated)"
	} else if record := p.record(c.Key()); record != nil && record.Story != nil {
		events, f.Record = record.Story.Events, record.ID
	}
	if c.Guard == chaos.NoGuard {
		events = withoutTokens(events)
	}
	f.Cell, f.Timeline = c, newTimeline(events, c.Guard)
	f.Result = c.figureResult()
	f.Timeline.Rows = withoutSentences(f.Timeline.Rows)
	return f
}

// withoutTokens returns a copy of h for a picture in which nothing checks a token.
func withoutTokens(h chaos.History) chaos.History {
	h = slices.Clone(h)
	for i := range h {
		h[i].Token, h[i].Stale = 0, false
	}
	return h
}

// withoutSentences returns a copy of rows that has only the drawing. An event that draws nothing
// loses its time too, but keeps its row, because arrows and bands span rows.
func withoutSentences(rows []timelineRow) []timelineRow {
	rows = slices.Clone(rows)
	for i, row := range rows {
		rows[i].Text = ""
		if !slices.ContainsFunc(row.Cells, func(c timelineCell) bool { return c.Dot != "" || len(c.Labels) > 0 }) {
			rows[i].Time = ""
		}
	}
	return rows
}

// figureResult spells out the word that the overview table has for the cell.
func (c Cell) figureResult() string {
	text := c.overviewText()
	if phrase, ok := map[string]string{
		"LOST": "an update is lost",
		"safe": "no update is lost",
		"yes":  "locking stays available",
		"no":   "locking stops",
	}[text]; ok {
		text = phrase
	}
	return text + textIf(!c.AsExpected(), notAsExpected)
}
