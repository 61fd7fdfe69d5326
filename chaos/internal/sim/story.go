package sim

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
)

// abridge reduces h to the events of interest to a human reader. Consecutive partition events for
// the same client are merged. The events in which a client leaves are kept only if showLeaving is
// set.
func abridge(h chaos.History, showLeaving bool) (story chaos.History) {
	for _, e := range h {
		switch last := len(story) - 1; {
		case e.Kind == chaos.Asked, e.Kind == chaos.Left && !showLeaving: // omitted from the story
		case last >= 0 && e.Peers != "" && story[last].Peers != "" && e.Actor == story[last].Actor:
			story[last].Peers += ", " + e.Peers
		default:
			story = append(story, e)
		}
	}
	return story
}

// WriteStory runs plan and writes a human-readable account of its events and verdict to w.
func WriteStory(w io.Writer, scheme chaos.Scheme, plan Plan) error {
	o := Run(scheme, plan, nil)
	var b strings.Builder
	if plan.checksProgress() {
		fmt.Fprintf(&b, "lock %s, fault %s, lease %v: %s\n",
			plan.Scheme, plan.Fault, plan.lease(), plan.describeService())
		b.WriteString(serviceStory(o.History).String())
	} else {
		fmt.Fprintf(&b, "lock %s, fault %s, %s, workload %s: %s\n",
			plan.Scheme, plan.Fault, plan.Guard.Label(), plan.Workload, plan.Workload.Means())
		// A client stays inside until its write's reply arrives, so its other events may not show an overlap.
		b.WriteString(abridge(o.History, o.Verdict.Overlaps > 0).String())
	}
	fmt.Fprintf(&b, "=> %s\n", describeVerdict(o, plan))
	_, err := io.WriteString(w, b.String())
	return err
}

// describeVerdict summarizes a run's verdict in one line.
func describeVerdict(o Outcome, plan Plan) string {
	v := o.Verdict
	words := append([]string{string(v.Outcome)}, v.Summary()...)
	if v.Unfinished {
		words = append(words, "the run is too long to simulate in full")
	}
	serial := "the resource's history is linearizable"
	if !check.Linearizable(o.History, plan.Workload.Initial(items)) {
		serial = "the resource's history is not linearizable"
	}
	if o.History.Has(chaos.Wrote) {
		words = append(words, serial)
	}
	return strings.Join(words, ", ")
}

func (p Plan) describeService() string {
	if p.Leads {
		return fmt.Sprintf("%d clients elect a leader", p.Clients)
	}
	return fmt.Sprintf("%d clients repeatedly take the lock, for %v each time", p.Clients, p.Work)
}

// serviceStory abridges a service's history. Where more than ten consecutive events only show
// clients taking turns, it keeps the first two and the last two and summarizes the rest. It
// never omits an overlap.
func serviceStory(h chaos.History) (story chaos.History) {
	const kept = 2 // events kept at each end
	overlapping := overlappingTurns(h)
	notATurn := func(e chaos.Event) bool {
		return overlapping[e] || e.Kind != chaos.Asked && e.Kind != chaos.Acquired && e.Kind != chaos.Left
	}
	for len(h) > 0 {
		n := slices.IndexFunc(h, notATurn)
		if n < 0 {
			n = len(h)
		}
		if n > 5*kept {
			story = append(append(story, h[:kept]...), summarizeTurns(h[kept:n-kept]))
			h, n = h[n-kept:], kept
		}
		n = min(n+1, len(h))
		story, h = append(story, h[:n]...), h[n:]
	}
	return story
}

// overlappingTurns returns the events in which a client enters or leaves a critical section that
// overlaps another.
func overlappingTurns(h chaos.History) map[chaos.Event]bool {
	events := map[chaos.Event]bool{}
	var holders check.Holders
	for _, e := range h {
		endsOverlap := func(grant chaos.Event) bool { return grant.Actor == e.Actor && events[grant] }
		if e.Kind == chaos.Left && slices.ContainsFunc(holders, endsOverlap) {
			events[e] = true
		}
		if holders.Observe(e) > 0 {
			for _, grant := range holders {
				events[grant] = true
			}
		}
	}
	return events
}

func summarizeTurns(h chaos.History) chaos.Event {
	var winners []string
	for _, e := range h {
		if e.Kind == chaos.Acquired {
			winners = append(winners, e.Actor)
		}
	}
	text := fmt.Sprintf("... %d more events", len(h))
	if len(winners) > 0 {
		text += ", with grants to " + strings.Join(winners, ", ")
	}
	return chaos.Event{At: h[0].At, Kind: chaos.Said, Text: text}
}
