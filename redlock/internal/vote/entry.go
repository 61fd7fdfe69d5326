package vote

import "github.com/quorumlock/quorumlock/internal/transport"

// An EntryToken ensures that a client's readers use the same token if they share an entry in the
// masters' lists of a lock's readers. The masters cannot tell these readers apart, so they must act
// as one: all accept the same token, and none asks to confirm a larger one (readers.md, "The
// readers of one client", rule 2).
type EntryToken struct {
	// largest is the largest token that any of the readers has accepted or asked the masters to
	// confirm.
	largest transport.Token

	// final is set once a reader has accepted largest. No other token is permitted from then on.
	final bool
}

// Final reports whether any of the entry's readers has accepted a token.
func (e *EntryToken) Final() bool { return e.final }

// Permit checks whether one of the entry's readers may accept or confirm step.Token. If so, it
// records the token and returns step unchanged. Otherwise it returns a [Fail] step.
func (e *EntryToken) Permit(step Step) Step {
	switch {
	case step.Action == Fail:
		return step
	case e.final && step.Token != e.largest:
		return Step{Action: Fail}
	// A request to confirm the larger token may still be in flight and could change the readers'
	// token.
	case step.Token < e.largest:
		return Step{Action: Fail}
	}
	e.largest = step.Token
	e.final = e.final || step.Action == Accept
	return step
}
