package play

import (
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
	"github.com/quorumlock/quorumlock/chaos/internal/infer"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// A Run holds everything that the page displays about one simulated run.
type Run struct {
	Scenario string   // "" for a plan
	Plan     sim.Plan // for a scenario, only the scheme, masters, guard and workload are set
	Seed     uint64   `json:",string"` // a JavaScript number would lose precision
	Settings []string // the plan's settings, which the page passes through unchanged
	Events   []Event
	Trace    sim.Trace
	Outcome  chaos.Outcome
	Verdict  string      // one sentence, and another if the guard has no tokens to check
	Stops    bool        // the run holds only because locking stops while a server is down
	Why      string      // explanation of an overview scenario; "" for other runs
	Missing  []string    // notes about faults that this lock was not exposed to
	Mend     chaos.Guard // a guard that makes the run hold, if any; set only after corruption
	Command  string      // reproduces the run; "" if the scenario omits this lock and guard
	Story    string      // events with full tokens; for a plan, the output of Command
}

// An Event is a [chaos.Event] prepared for display. Its Token is shortened (see [ShortTokens]), and
// its Text is the full description.
type Event struct {
	chaos.Event
	Clash  bool `json:"clash"`  // conflicting clients are in the critical section afterward
	Damage bool `json:"damage"` // the event corrupted the resource

	// End is the index of the event at which the fault that began here is over, or 0 if there is none.
	End int `json:"end,omitempty"`
	// Extension is set if a client reenters its critical section by extending an earlier grant.
	Extension bool `json:"extension,omitempty"`

	Sentence string `json:"sentence"` // narration shown during playback
}

func (r *Run) has(match func(Event) bool) bool { return slices.ContainsFunc(r.Events, match) }

// describe fills in r's events and verdict. The callback repeats the run with a different guard.
func (r *Run) describe(scheme chaos.Scheme, h chaos.History, v check.Verdict, rerunWith func(chaos.Guard) chaos.Outcome) {
	var holders check.Holders
	tokens := ShortTokensOf(h)
	for i, e := range h {
		e = tokens.renumber(e)
		holders.Observe(e)
		// Judge only the current holders' grants, to see whether any of them conflict.
		clash := check.Judge(chaos.History(holders), check.Criteria{}).Overlaps > 0
		e = r.Plan.Guard.Judged(e)
		e.Text = e.Describe()
		event := Event{Event: e, Clash: clash, Damage: e.Lost || e.Stale}
		event.Extension = infer.IsExtension(h[i], h[:i])
		if e.Kind == chaos.Began {
			if n := infer.FaultEnd(e, h[i+1:]); n >= 0 {
				event.End = i + 1 + n
			}
		}
		event.Sentence = r.narrate(event, holders)
		r.Events = append(r.Events, event)
	}
	r.Plan.Masters = scheme.Masters
	r.Outcome = v.Outcome
	r.Verdict = strings.TrimSpace(r.explainVerdict(scheme, v) + " " + sim.TokenlessNote(scheme.Name, r.Plan.Guard))
	for _, g := range []chaos.Guard{chaos.GuardReadsWrites, chaos.GuardCAS} {
		if v.Corruptions > 0 && r.Mend == "" && g != r.Plan.Guard && rerunWith(g) == chaos.Holds {
			r.Mend = g
		}
	}
}

// explainVerdict returns a one-sentence explanation of the verdict.
func (r *Run) explainVerdict(scheme chaos.Scheme, v check.Verdict) string {
	first := func(match func(Event) bool) (e Event) {
		if i := slices.IndexFunc(r.Events, match); i >= 0 {
			e = r.Events[i]
		}
		return e
	}
	lost := first(func(e Event) bool { return e.Lost })
	stale := first(func(e Event) bool { return e.Stale })
	refusal := first(func(e Event) bool { return e.Kind == chaos.Refused })
	verb := "held the lock"
	if scheme.Name == "no-lock" {
		verb = "worked"
	}
	// Most sentences say how the lock did and then how the data did. The conjunctions bad and good
	// introduce bad and good news about the data, so they swap if the lock failed.
	lock, bad, good := "No two clients "+verb+" at once", ", but ", ", and "
	if scheme.SeveralHolders {
		lock = "The lock admitted only clients that may hold it together"
	}
	if v.Overlaps > 0 {
		lock, bad, good = "Two clients "+verb+" at once", good, bad
		if scheme.SeveralHolders {
			lock = "The lock admitted a client that it should have kept out"
		}
	}
	// Scripted scenarios do not record the grants made during a workload.
	if first(func(e Event) bool { return e.Kind == chaos.Acquired }).Kind == "" {
		lock, bad, good = "In this run", ", ", ", "
	}
	switch {
	case v.Outcome == chaos.Inconclusive && v.Unfinished:
		return "The run was cut short while something was still in flight, so it is inconclusive."
	case v.Outcome == chaos.Inconclusive:
		return "No fault happened while a client wanted the lock."
	case v.MailedTwice > 0:
		return lock + bad + "the same email was sent twice, which no guard can prevent."
	case v.LostUpdates > 0:
		return lock + bad + "client " + lost.Actor + " overwrote a value it never read, so an update was lost."
	case v.Corruptions > 0:
		return lock + bad + "the database accepted a write from client " + stale.Actor + " with a stale token."
	case v.Outcome == chaos.Breaks && v.TokenFaults > 0 && r.Plan.Guard.UsesTokens():
		return "A later holder did not get a larger token, so the guard cannot tell which holder is the newer one."
	case v.Outcome == chaos.Breaks && (v.Repeated > 0 || len(v.LockFailures()) > 0):
		return "The lock failed: " + strings.Join(v.Summary(), ", ") + "."
	case v.Refusals > 0:
		return lock + good + "the database refused client " + refusal.Actor + ", so no update was lost."
	case v.Outcome == chaos.Breaks:
		return lock + ", although no update was lost this time."
	}
	return lock + good + "no update was lost."
}
