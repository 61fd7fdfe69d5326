package sim

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// A Fault is a kind of fault that the search injects. To add one, define it in a file of its own and add it to Faults.
type Fault struct {
	Name  string
	About string
	Draw  func(*planBuilder) // adds injections to a random plan
	Uses  []injection        // those that Draw adds

	OfMaster  bool // it affects a master, not a client or the network
	Progress  bool // it is one of [ProgressFaults]
	hasLeader bool // its clients call Lead, which readers cannot
}

// AllFaults returns all faults.
func AllFaults() []Fault { return append(Faults(), ProgressFaults()...) }

// Faults returns the faults under which the search judges safety.
func Faults() []Fault {
	return []Fault{
		noFault,
		clientPause,
		clientCrash,
		clientClockBack,
		clientSlowClock,
		clientDrift,
		lateWrite,
		latePackets,
		lostPackets,
		masterHang,
		masterRestart,
		masterAmnesia,
		masterPowerLoss,
		failover,
		masterClockForward,
		masterClockBack,
		lostMemoryAndClock,
		eviction,
	}
}

var noFault = Fault{Name: "no-fault", About: "only the usual delays", Draw: func(*planBuilder) {}}

// FaultByName returns a fault.
func FaultByName(name string) (Fault, error) {
	return chaos.ByName("fault", AllFaults(), name, func(f Fault) string { return f.Name })
}

// injection changes the simulation before a step of a client.
type injection struct {
	name     string
	kind     chaos.FaultKind
	onMaster bool // it affects a master
	amount   amount
	apply    func(w *World, c *client, m *master, amount time.Duration) (story string)
}

func (i injection) cutsForGood() bool   { return i.kind == chaos.FaultPartition && i.amount == noAmount }
func (i injection) killsClient() bool   { return i.kind == chaos.FaultKill && !i.onMaster }
func (i injection) mayUndoWrites() bool { return i.kind == chaos.FaultDataLoss && i.amount == length }

// definition returns what the injection does, or the zero value if its name is unknown.
func (i Injection) definition() injection {
	found, _ := injectionByName(i.Fault)
	return found
}

// amount is the meaning of an injection's amount.
type amount int

const (
	noAmount amount = iota
	length          // for how long
	step            // how far, forward or back
)

// fits reports whether d is such an amount.
func (a amount) fits(d time.Duration) bool {
	return a == step && d != 0 || a == length && d > 0 || a == noAmount && d == 0
}

// injections has all injections that a plan may have.
var injections = append(collect(AllFaults()), drops, kills, isolates)

func collect(faults []Fault) (all []injection) {
	for _, f := range faults {
		for _, i := range f.Uses {
			if !slices.ContainsFunc(all, func(known injection) bool { return known.name == i.name }) {
				all = append(all, i)
			}
		}
	}
	return all
}

func injectionByName(name string) (injection, error) {
	return chaos.ByName("injection", injections, name, func(i injection) string { return i.name })
}

// inject injects the fault of the plan that has this index. before names the next step of the client, and is empty at a moment.
func (w *World) inject(c *client, index int, before string) {
	i := w.plan.Faults[index]
	if w.trace != nil {
		w.trace.Injected[index] = w.kernel.now
	}
	if before != "" {
		before = ", before its " + before
	}
	kind, err := injectionByName(i.Fault)
	if err != nil {
		return // ParsePlan has checked the name
	}
	for _, other := range w.clients {
		mayMeetLater := i.At > 0 && !other.done && !i.setsClientClock()
		w.faultApplied = w.faultApplied || other.inside || other.asking || mayMeetLater
	}
	e := chaos.Event{Actor: c.name, Kind: chaos.Began, Fault: kind.kind}
	if i.Master == "" {
		e.Text = kind.apply(w, c, nil, i.Amount) + before
	} else {
		m := w.masters[i.Master[0]-'A']
		e.Actor, e.Text = m.name, kind.apply(w, c, m, i.Amount)
		w.obstruct(&m.host, 0) // even a lost packet costs a timeout
	}
	switch {
	case kind.cutsForGood():
		e.Actor, e.Peers = c.name, i.Master
	case kind.killsClient():
		e.Kind = chaos.Died
	case kind.kind == "": // it only shapes the load
		e.Kind = chaos.Said
	}
	if e.Kind == chaos.Began && w.plan.judgesProgress() {
		w.recordEnd(e, i.Amount)
	}
	w.record(e)
}
