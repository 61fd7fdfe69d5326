package report

import (
	"cmp"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/infer"
)

// A Key identifies a [Cell] within a run.
type Key struct {
	World    string      `json:"world"`
	Scheme   string      `json:"scheme"`
	Fault    string      `json:"fault"` // fault or scenario name
	Guard    chaos.Guard `json:"guard"`
	Workload string      `json:"workload"`
}

// Key returns the key that identifies c.
func (c Cell) Key() Key { return Key{c.World, c.Scheme, c.Fault, c.Guard, c.Workload} }

// A Story is the event history of a cell's run. For a simulated cell, that is the shortest run that
// breaks the lock. The stories for results.json are stored in results-stories.json.
type Story struct {
	Key
	Source string        `json:"source,omitempty"` // where the scenario comes from
	About  string        `json:"about,omitempty"`  // one-line description
	Events chaos.History `json:"events"`
	Replay string        `json:"replay"` // command that reproduces the run
}

// Faults returns a line for each injected fault, including the evidence that it took effect.
func (s Story) Faults() (lines []string) {
	for _, e := range s.Events {
		if e.Kind == chaos.Began || e.Kind == chaos.Died {
			lines = append(lines, sentence(e))
		}
	}
	return lines
}

// SaveStories writes stories to path as JSON.
func SaveStories(path string, stories []Story) error { return save("the stories", path, stories) }

// LoadStories reads a stories file in any of its formats.
func LoadStories(path string) ([]Story, error) {
	stories, err := load[[]Story]("the stories", path)
	for i := range stories {
		stories[i].upgrade()
	}
	return stories, err
}

// opening returns the cells that best illustrate a run of a single scenario or fault: one that
// broke, and one that held and differs in only one respect. It prefers a pair with different locks
// to one with different guards. If it finds neither, it returns a single cell. It returns nil if
// the run covered several scenarios or faults, or had no conclusive cell.
func (r Results) opening() []Cell {
	cells := slices.DeleteFunc(slices.Clone(r.Cells), func(c Cell) bool { return !c.decided() })
	if len(r.subjects()) != 1 || len(cells) == 0 {
		return nil
	}
	// Readers care most about their own lock, followed by this project's.
	var preferred []string
	for _, l := range r.Locks {
		preferred = append(preferred, l.Name)
	}
	preferred = append(preferred, fiveMasters)
	slices.SortStableFunc(cells, func(a, b Cell) int {
		return rank(preferred, a.Scheme) - rank(preferred, b.Scheme)
	})
	first := cells[max(0, slices.IndexFunc(cells, Cell.broke))]
	for _, alike := range []func(Cell) bool{
		func(c Cell) bool { return c.Guard == first.Guard },
		func(c Cell) bool { return c.Scheme == first.Scheme },
	} {
		i := slices.IndexFunc(cells, func(c Cell) bool {
			return c.held() && c.Fault == first.Fault && alike(c)
		})
		if i >= 0 && first.broke() {
			return []Cell{first, cells[i]}
		}
	}
	return []Cell{first}
}

// rank returns the index of name in order. Unlisted names rank last.
func rank(order []string, name string) int {
	return slices.Index(append(slices.Clip(order), name), name)
}

// isMaster reports whether actor names a master. Masters are lettered and clients are numbered.
func isMaster(actor string) bool { return len(actor) == 1 && actor[0] >= 'A' && actor[0] <= 'Z' }

// sentence describes e, prefixed with the client or master involved.
func sentence(e chaos.Event) string {
	switch {
	case e.Actor == "":
		return e.Describe()
	case isMaster(e.Actor):
		return "master " + e.Actor + ": " + e.Describe()
	}
	return "client " + e.Actor + ": " + e.Describe()
}

// A span is the interval between two events, identified by their indexes.
type span struct {
	actor, kind string
	from, to    int
	open        bool // still in progress at the end of the run
}

// leaseOver is the kind of the synthetic events added by withLeaseEnds.
const leaseOver = infer.LeaseOver

// withLeaseEnds returns a copy of h with an event for each lease that expires while its holder is
// still in the critical section. These events replace that holder's Expired events.
func withLeaseEnds(h chaos.History) chaos.History {
	events := slices.Clone(h)
	pastLease := map[string]bool{}
	for i, e := range h {
		if !enters(e) || e.Until <= e.At {
			continue
		}
		until := extendedExpiry(e, h[i+1:])
		for _, later := range h[i+1:] {
			if later.At > until {
				events = append(events, chaos.Event{
					At:    until,
					Actor: e.Actor,
					Kind:  leaseOver,
					Text:  "its lease expires",
				})
				pastLease[e.Actor] = true
				break
			}
			if later.Actor == e.Actor && (enters(later) || leaves(later)) {
				break
			}
		}
	}
	events = slices.DeleteFunc(events, func(e chaos.Event) bool {
		return e.Kind == chaos.Expired && pastLease[e.Actor]
	})
	slices.SortStableFunc(events, func(a, b chaos.Event) int { return cmp.Compare(a.At, b.At) })
	return events
}

// extendedExpiry returns when a grant's lease expires after all extensions that were recorded. A
// background extension is recorded only by the holder's next check, which may come much later.
func extendedExpiry(grant chaos.Event, later chaos.History) time.Duration {
	until := grant.Until
	for _, e := range later {
		switch {
		case e.Actor != grant.Actor:
		case enters(e) || leaves(e):
			return until
		case e.Kind == chaos.Checked || e.At <= until:
			until = max(until, e.Until)
		}
	}
	return until
}

func enters(e chaos.Event) bool { return e.Kind == chaos.Acquired }
func leaves(e chaos.Event) bool { return e.Kind == chaos.Left || e.Kind == chaos.Died }

// holdSpans returns the intervals that clients spent in the critical section. An interval that
// outlasts its lease is split into two spans, "lease" and "past".
func holdSpans(events chaos.History) (spans []span) {
	for i, e := range events {
		if !enters(e) {
			continue
		}
		s := span{actor: e.Actor, kind: "lease", from: i, to: len(events) - 1, open: true}
		for j := i + 1; j < len(events) && s.open; j++ {
			later := events[j]
			if later.Actor != e.Actor {
				continue
			}
			if later.Kind == leaseOver && s.kind == "lease" {
				s.to, s.open = j, false
				spans = append(spans, s)
				s = span{actor: e.Actor, kind: "past", from: j, to: len(events) - 1, open: true}
			}
			if enters(later) || leaves(later) {
				s.to, s.open = j, false
			}
		}
		spans = append(spans, s)
	}
	return spans
}

// The names of the faults that change how a span is drawn; see [chaos.Event.FaultName].
const (
	lateWrite  = "late-write"
	failedOver = "forget"
)

// lastingFaults are the kinds of fault that have a duration. All other faults are treated as
// instantaneous, unless the history records their end.
var lastingFaults = []chaos.FaultKind{chaos.FaultPause, chaos.FaultKill, chaos.FaultPartition, chaos.FaultClock}

// lasts reports whether a fault is still in effect after its injection.
func lasts(fault chaos.Event) bool {
	return slices.Contains(lastingFaults, fault.Fault) && fault.FaultName != failedOver
}

// faultClass returns the CSS class for the fault of e.
func faultClass(e chaos.Event) string { return string(cmp.Or(e.Fault, "other")) }

// sendsLateWrite reports whether e is the sending of a write that the network delays.
func sendsLateWrite(e chaos.Event) bool { return e.Kind == chaos.Began && e.FaultName == lateWrite }

// faultSpans returns a span for each fault. A lasting fault with no known end extends to the end of
// the run.
func faultSpans(events chaos.History) (spans []span) {
	endsAnother := map[int]bool{}
	for i, e := range events {
		if e.Kind != chaos.Began && e.Kind != chaos.Died {
			continue
		}
		s := span{actor: e.Actor, kind: faultClass(e), from: i, to: i}
		if infer.IsJump(e) && endsAnother[i] {
			continue // the clock is right again
		}
		if n := infer.FaultEnd(e, events[i+1:]); n >= 0 {
			s.to = i + 1 + n
			endsAnother[s.to] = infer.IsJump(e)
		} else if lasts(e) {
			s.to, s.open = len(events)-1, true
		}
		spans = append(spans, s)
	}
	return spans
}
