package plan

import (
	"fmt"
	"slices"
	"time"
)

// A Fault affects the listed masters, the listed clients, or the links between them, depending on
// its kind.
type Fault struct {
	Kind    FaultKind
	At      time.Duration `yaml:",omitempty"`
	For     time.Duration `yaml:",omitempty"` // its duration, or Forever
	Amount  time.Duration `yaml:",omitempty"` // the size of a delay or a clock jump
	Clients []int         `yaml:",flow,omitempty"`
	Masters []int         `yaml:",flow,omitempty"`
	Aim     *Aim          `yaml:",flow,omitempty"` // if set, the fault waits for that step after At
}

// A FaultKind selects what a fault does. The files in testdata depend on the values.
type FaultKind string

const (
	FaultPartition       FaultKind = "cut"
	FaultRefuse          FaultKind = "refuse"
	FaultNoReplies       FaultKind = "no-replies"
	FaultSlowReplies     FaultKind = "slow"
	FaultLateRequests    FaultKind = "late"
	FaultDrop            FaultKind = "drop"
	FaultReset           FaultKind = "reset"
	FaultBlackHole       FaultKind = "swallow"
	FaultStall           FaultKind = "stall"
	FaultRestart         FaultKind = "restart"
	FaultRestartEmpty    FaultKind = "restart-empty"
	FaultRestartVolatile FaultKind = "restart-volatile" // like restart-empty, but the master reports no append-only file
	FaultEvict           FaultKind = "evict"
	FaultFlush           FaultKind = "flush"
	FaultClockAhead      FaultKind = "clock-ahead"
	FaultClockBack       FaultKind = "clock-back"
	FaultClientClock     FaultKind = "client-clock"
	FaultCancel          FaultKind = "cancel"
	FaultClose           FaultKind = "close"
	FaultCrash           FaultKind = "crash"
	FaultVanish          FaultKind = "vanish"
)

// Forever is the duration of a fault that never ends.
const Forever time.Duration = 0

// Never is a time after the end of every plan.
const Never = 1000 * time.Hour

// A scope is what a fault hits.
type scope int

const (
	onLink scope = iota
	onMaster
	onClient
)

// faultTraits describes each kind of fault. Package verify implements them.
var faultTraits = map[FaultKind]struct {
	scope              scope
	instant, losesData bool
	reported           bool // INFO shows the data loss
}{
	FaultPartition:    {scope: onLink},
	FaultRefuse:       {scope: onLink},
	FaultNoReplies:    {scope: onLink},
	FaultSlowReplies:  {scope: onLink},
	FaultLateRequests: {scope: onLink},
	FaultBlackHole:    {scope: onLink},
	FaultDrop:         {scope: onLink, instant: true},
	FaultReset:        {scope: onLink, instant: true},

	FaultStall:           {scope: onMaster},
	FaultRestart:         {scope: onMaster},
	FaultRestartEmpty:    {scope: onMaster, losesData: true},
	FaultRestartVolatile: {scope: onMaster, losesData: true, reported: true},
	FaultEvict:           {scope: onMaster, instant: true, losesData: true, reported: true},
	FaultFlush:           {scope: onMaster, instant: true, losesData: true},
	FaultClockAhead:      {scope: onMaster, instant: true, losesData: true}, // keys expire early
	FaultClockBack:       {scope: onMaster, instant: true},

	FaultClientClock: {scope: onClient, instant: true},
	FaultCancel:      {scope: onClient, instant: true},
	FaultClose:       {scope: onClient, instant: true},
	FaultCrash:       {scope: onClient, instant: true},
	FaultVanish:      {scope: onClient, instant: true},
}

func (f Fault) scope() scope { return faultTraits[f.Kind].scope }

// IsInstant reports whether the fault has no duration.
func (f Fault) IsInstant() bool { return faultTraits[f.Kind].instant }

// IsAimed reports whether the fault waits for a step of a call.
func (f Fault) IsAimed() bool { return f.Aim != nil }

// LosesData reports whether the fault makes a master lose keys.
func (f Fault) LosesData() bool { return faultTraits[f.Kind].losesData }

// IsReported reports whether the fault is a data loss that the master's INFO shows.
func (f Fault) IsReported() bool { return faultTraits[f.Kind].reported }

// Restarts reports whether the fault restarts its masters.
func (f Fault) Restarts() bool {
	return f.Kind == FaultRestart || f.Kind == FaultRestartEmpty || f.Kind == FaultRestartVolatile
}

// Hits reports whether the fault hits the link from a client to a master.
func (f Fault) Hits(client, master int) bool {
	return slices.Contains(f.Masters, master) && (f.scope() == onMaster || slices.Contains(f.Clients, client))
}

// StepsClockOf reports whether the fault makes a client's wall clock jump.
func (f Fault) StepsClockOf(client int) bool {
	return f.Kind == FaultClientClock && slices.Contains(f.Clients, client)
}

// End returns the arrival time of the last packet that the fault delays.
func (f Fault) End() time.Duration {
	switch {
	case f.IsInstant():
		return f.At
	case f.For == Forever:
		return Never
	}
	return f.At + f.For + f.Amount
}

func (f Fault) String() string {
	text := string(f.Kind)
	if f.Amount != 0 {
		text += fmt.Sprint(" by ", f.Amount)
	}
	if f.Clients != nil {
		text += fmt.Sprint(", clients ", f.Clients)
	}
	if f.Masters != nil {
		text += fmt.Sprint(", masters ", f.Masters)
	}
	if f.Aim != nil {
		text += fmt.Sprint(", after ", f.Aim)
	}
	return text
}
