package vote

import "github.com/quorumlock/quorumlock/redlock/transport"

// An EntryToken makes sure that all readers that share one entry on the masters use the same token.
// The masters cannot tell these readers apart, so the readers must act like one: they all accept
// the same token, and none asks to confirm a larger one (readers.md, "The readers of one client",
// rule 2).
type EntryToken struct {
	// largest is the largest token that a reader of the entry has accepted, or has asked the
	// masters to confirm.
	largest transport.Token

	// final is set once a reader has accepted largest. No other token is permitted from then on.
	final bool
}

// Final reports whether a reader of the entry has accepted a token.
func (e *EntryToken) Final() bool { return e.final }

// Permit checks whether a reader of the entry may accept or confirm the token of step. If so, it
// records the token and returns step. Otherwise it returns a step with the action [Fail].
func (e *EntryToken) Permit(step Step) Step {
	switch {
	case step.Action == Fail:
		return step
	case e.final && step.Token != e.largest:
		return Step{Action: Fail}
	// The request to confirm the larger token may still arrive, and change the readers' token.
	case step.Token < e.largest:
		return Step{Action: Fail}
	}
	e.largest, e.final = step.Token, e.final || step.Action == Accept
	return step
}
