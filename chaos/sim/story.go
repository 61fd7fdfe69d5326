package sim

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/check"
)

// Story returns the events that a reader needs. Several cuts of one client in a row become one event.
func Story(h chaos.History) chaos.History {
	var story chaos.History
	for _, e := range h {
		switch last := len(story) - 1; {
		case e.Kind == chaos.Asked, e.Kind == chaos.Left:
		case last >= 0 && e.Peers != "" && story[last].Peers != "" && e.Actor == story[last].Actor:
			story[last].Peers += ", " + e.Peers
		default:
			story = append(story, e)
		}
	}
	return story
}

// WriteStory plays a plan, and writes its events and its verdict for a reader.
func WriteStory(w io.Writer, scheme chaos.Scheme, plan Plan) error {
	o := Run(scheme, plan, nil)
	var b strings.Builder
	fmt.Fprintf(&b, "lock %s, fault %s, %s, workload %s: %s\n", plan.Scheme, plan.Fault, plan.Guard.Label(), plan.Workload, plan.Workload.Means())
	b.WriteString(Story(o.History).String())
	fmt.Fprintf(&b, "=> %s\n", describeVerdict(o, plan))
	_, err := io.WriteString(w, b.String())
	return err
}

// describeVerdict describes the verdict of a run.
func describeVerdict(o Outcome, plan Plan) string {
	v := o.Verdict
	words := append([]string{string(v.Outcome)}, v.Summary()...)
	if v.Unfinished {
		words = append(words, "the run is too long to play to its end")
	}
	serial := "the history of the resource is linearizable"
	if !check.Linearizable(o.History, plan.Workload.Initial(items)) {
		serial = "the history of the resource is not linearizable"
	}
	if slices.ContainsFunc(o.History, func(e chaos.Event) bool { return e.Kind == chaos.Wrote }) {
		words = append(words, serial)
	}
	return strings.Join(words, ", ")
}
