package check

import (
	"github.com/anishathalye/porcupine"

	"github.com/quorumlock/quorumlock/chaos"
)

// Linearizable reports whether the resource's history is linearizable (Herlihy and Wing 1990),
// treating each critical section as one read-modify-write operation. A section with no accepted
// write counts as a read.
//
// Unlike a [Verdict], which counts individual writes and relies on the resource's versions, this
// check uses only the values from the whole run, so it also catches a resource whose versions are
// wrong.
func Linearizable(h chaos.History, initial int) bool {
	model := porcupine.Model{
		Init: func() any { return initial },
		Step: func(state, input, _ any) (bool, any) {
			s := input.(section)
			return state == s.found, s.left
		},
	}
	slots := map[int16]chaos.History{} // each slot protects its own value
	for _, e := range h {
		slots[e.Slot] = append(slots[e.Slot], e)
	}
	for _, events := range slots {
		if !porcupine.CheckOperations(model, sections(events)) {
			return false
		}
	}
	return true
}

// A section records the value before and after a critical section.
type section struct{ found, left int }

// sections returns the critical sections in h, using event indexes as timestamps.
func sections(h chaos.History) []porcupine.Operation {
	type open struct{ at, value int }
	var done []porcupine.Operation
	pending := map[string]open{}
	end := func(actor string, at, left int) {
		if o, ok := pending[actor]; ok {
			done = append(done, porcupine.Operation{
				Input:  section{o.value, left},
				Call:   int64(o.at),
				Return: int64(at),
			})
		}
	}
	for i, e := range h {
		switch e.Kind {
		case chaos.Read:
			// The client's previous section ended without a further write, so it counts as a read.
			if o, ok := pending[e.Actor]; ok {
				end(e.Actor, o.at, o.value)
			}
			pending[e.Actor] = open{i, e.Value}
		case chaos.Wrote:
			end(e.Actor, i, e.Value)
			pending[e.Actor] = open{i, e.Value} // a writer knows the current value
		}
	}
	for actor, o := range pending {
		end(actor, o.at, o.value)
	}
	return done
}
