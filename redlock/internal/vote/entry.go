package vote

import "github.com/quorumlock/quorumlock/redlock/transport"

// An EntryToken makes the attempts that share an entry act as one: they accept one token, and confirm no larger one.
type EntryToken struct {
	largest transport.Token // that an attempt has confirmed or accepted
	final   bool
}

// Final reports whether an attempt has accepted a token.
func (e *EntryToken) Final() bool { return e.final }

// Permit returns the step if an attempt may take it, and otherwise [Fail].
func (e *EntryToken) Permit(step Step) Step {
	switch {
	case step.Action == Fail:
		return step
	case e.final && step.Token != e.largest:
		return Step{Action: Fail}
	case step.Token < e.largest: // the confirmation of the larger token may still arrive, and change the list
		return Step{Action: Fail}
	}
	e.largest, e.final = step.Token, e.final || step.Action == Accept
	return step
}
