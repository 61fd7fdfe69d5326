package sim

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// A Fault is a kind of failure that the search injects. To add one, define it in its own file and
// list it in [Faults].
type Fault struct {
	Name  string
	About string
	Draw  func(*planBuilder) // adds injections to a random plan
	Uses  []injection        // the injections that Draw may add

	Progress  bool // is one of [ProgressFaults]
	hasLeader bool // clients call Lead, which readers cannot do
}

// AllFaults returns [Faults] followed by [ProgressFaults].
func AllFaults() []Fault { return append(Faults(), ProgressFaults()...) }

// Faults returns the faults under which the search checks safety.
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
		masterDiskLoss,
		masterPowerLoss,
		failover,
		masterClockForward,
		masterClockBack,
		lostMemoryAndClock,
		bareToken,
		eviction,
	}
}

var noFault = Fault{Name: "no-fault", About: "only the usual delays", Draw: func(*planBuilder) {}}

// FaultByName returns the fault with the given name.
func FaultByName(name string) (Fault, error) {
	return chaos.ByName("fault", AllFaults(), name, func(f Fault) string { return f.Name })
}

// An injection defines a change made to the simulation just before a client's step. An [Injection]
// in a plan refers to it by name.
type injection struct {
	name     string
	kind     chaos.FaultKind
	onMaster bool // targets a master
	amount   amount
	apply    func(w *World, c *client, m *master, amount time.Duration) (story string)
}

func (i injection) isPermanentCut() bool {
	return i.kind == chaos.FaultPartition && i.amount == noAmount
}

func (i injection) killsClient() bool {
	return i.kind == chaos.FaultKill && !i.onMaster
}

// mayUndoWrites reports whether the injection may revert a master's latest writes, which requires
// the master to keep a journal.
func (i injection) mayUndoWrites() bool {
	return i.kind == chaos.FaultDataLoss && i.amount == length
}

// definition returns the injection named by i.Fault, or the zero value if the name is unknown.
func (i Injection) definition() injection {
	found, _ := injectionByName(i.Fault)
	return found
}

// An amount specifies how [Injection.Amount] is interpreted.
type amount int

const (
	noAmount amount = iota
	length          // a duration
	step            // a clock jump, forward or backward
)

// fits reports whether d is a valid value for this kind of amount.
func (a amount) fits(d time.Duration) bool {
	return a == step && d != 0 || a == length && d > 0 || a == noAmount && d == 0
}

// injections lists every injection that may appear in a plan.
var injections = append(collect(AllFaults()), drops, kills, isolates, evictsUnseen)

// collect returns the distinct injections used by faults.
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

// inject applies the plan's fault at the given index. The before argument names the client's next
// step; it is empty for a fault scheduled by time.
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
		return // ParsePlan already validated the name
	}
	for _, other := range w.clients {
		// A fault scheduled by time also counts if a client has yet to request the lock. The clock
		// skew at the start of a run does not.
		mayMeetLater := i.At > 0 && !other.done() && !i.setsClientClock()
		if other.inside > 0 || other.asking > 0 || mayMeetLater {
			w.faultApplied = true
			w.mainFaultApplied = w.mainFaultApplied || i.isMainFault()
		}
	}
	e := chaos.Event{Actor: c.name, Kind: chaos.Began, Fault: kind.kind, FaultName: kind.name, Amount: i.Amount}
	if i.Master == "" {
		e.Text = kind.apply(w, c, nil, i.Amount) + before
	} else {
		m := w.masters[masterIndex(i.Master)]
		e.Actor = m.name
		e.Text = kind.apply(w, c, m, i.Amount)
		w.obstruct(&m.host, 0) // even a lost packet costs a timeout
	}
	switch {
	case kind.isPermanentCut():
		e.Actor, e.Peers = c.name, i.Master
	case kind.killsClient():
		e.Kind = chaos.Died
		for _, other := range c.callers()[1:] {
			w.record(chaos.Event{Actor: other.name, Kind: chaos.Died, Text: "dies with its client"})
		}
	case kind.kind == "": // not a fault; it only shapes the load
		e.Kind = chaos.Said
	}
	if e.Kind == chaos.Began && w.plan.checksProgress() {
		w.recordEnd(e, i.Amount)
	}
	w.record(e)
}
