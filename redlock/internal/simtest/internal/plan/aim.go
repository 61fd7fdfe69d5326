package plan

import (
	"fmt"
	"time"
)

// An Aim delays a fault until a client reaches a certain step of a call. Some client code runs only
// after a fault during one particular round trip, which a fault at a random time hardly ever hits.
type Aim struct {
	Client int
	Step   Step
	Skip   int           `yaml:",omitempty"` // the number of such requests per master that pass unharmed
	Ran    bool          `yaml:",omitempty"` // wait until a master has executed the request
	After  time.Duration `yaml:",omitempty"` // from the step to the fault; 0 hits the request or its reply
}

func (a *Aim) String() string {
	if a.Ran {
		return fmt.Sprintf("a master has run the step %q of client %d", a.Step, a.Client)
	}
	return fmt.Sprintf("client %d has sent the step %q", a.Client, a.Step)
}

// A Step is a kind of request. Most steps have the name of their operation in the script.
type Step string

// The steps. The files in testdata depend on the values.
const (
	Acquiring        Step = "acquire"
	Confirming       Step = "confirm"
	PlacingHold      Step = "hold" // an extension beyond the first lease, for a minimum hold
	Extending        Step = "extend"
	Repairing        Step = "repair"
	Releasing        Step = "release"
	RepeatingRelease Step = "repeated-release" // a release that was sent to this master before
	RollingBack      Step = "rollback"         // the release of a failed attempt
	Polling          Step = "wait"
	Leaving          Step = "leave"
	Subscribing      Step = "subscribe"
	Revoking         Step = "revoke"
)

// Steps returns all steps.
func Steps() []Step {
	return []Step{
		Acquiring, Confirming, PlacingHold, Extending, Repairing, Releasing,
		RepeatingRelease, RollingBack, Polling, Leaving, Subscribing, Revoking,
	}
}
