package sim

import (
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// A LoadFault is the fault of a [Load].
type LoadFault struct {
	Kind   LoadFaultKind
	Amount time.Duration // how long it lasts, or how far a clock steps

	// These make MasterDown a power loss. Set at most one.
	Fsync time.Duration // the shortest time between two fsyncs of a master that has no other writes than those of this lock
	Loses time.Duration // for a master that other writes keep busy: the time since its last fsync
}

// LoadFaultKind says what happens to a random master, to all masters, or to the holder.
type LoadFaultKind int

// A fault of the holder does nothing while there is none.
const (
	Undisturbed    LoadFaultKind = iota
	MasterDown                   // it comes back with its data
	MasterEmptied                // it comes back empty
	MasterIsolated               // together with the first half of the clients
	MasterClock
	HolderPaused
	HolderDies
	AllEmptied // MasterEmptied for each master, as soon as the one before it is back
	AllClocks
)

// A Moment is the time of a fault.
type Moment struct {
	From   Anchor
	Turn   int // counted from 0
	Offset time.Duration
}

// An Anchor is the event from which a [Moment] counts. A turn starts when a job waits and the last holder has left, and ends when its own
// holder leaves.
type Anchor int

// The anchors.
const (
	RunStart  Anchor = iota
	TurnStart        // if the turn's grant comes first, the run ends without the fault
	Grant
)

type faultState int

const (
	notDue faultState = iota
	due
	injected
)

// planFault plans the fault if this is its anchor.
func (j *jobs) planFault(reached Anchor) {
	inTurn := j.turns == j.At.Turn && j.arrived > j.At.Turn
	switch {
	case j.fault == notDue && reached == j.At.From && (inTurn || reached == RunStart):
		j.fault = due
		j.world.kernel.after(j.At.Offset, nil, j.inject)
	case j.fault == due && reached == Grant && j.At.From == TurnStart:
		j.over = true
	}
}

func (j *jobs) inject() {
	w, k, f := j.world, j.world.kernel, j.Fault
	j.fault, j.faultAt = injected, k.now
	k.after(j.Watch, nil, func() { j.over = j.over || !j.decided() })
	asks := &j.workers[0] // it has connections already
	switch m, holder := w.masters[w.random.IntN(j.Masters)], j.holder(); {
	case f.Kind == MasterDown:
		m.kill()
		if f.Fsync > 0 {
			m.store.Revert(m.disk.unsyncedSince(k.now))
		} else if f.Loses > 0 {
			m.store.Revert(k.now - f.Loses)
		}
		k.after(f.Amount, nil, m.start)
	case f.Kind == MasterEmptied:
		kills.apply(w, nil, m, f.Amount)
	case f.Kind == MasterIsolated:
		isolates.apply(w, w.clients[j.Clients/2-1], m, f.Amount)
	case f.Kind == MasterClock:
		stepsMasterClock.apply(w, nil, m, f.Amount)
	case f.Kind == AllEmptied:
		j.restartFrom(0)
	case f.Kind == AllClocks:
		for _, m := range w.masters[:j.Masters] {
			stepsMasterClock.apply(w, nil, m, f.Amount)
		}
	case f.Kind == HolderPaused && holder != nil:
		k.pause(&holder.host, f.Amount)
	case f.Kind == HolderDies && holder != nil:
		k.crash(&holder.host)
		w.record(chaos.Event{Actor: holder.name, Kind: chaos.Died})
		asks = &j.workers[1]
	}
	if j.timesWait {
		j.assign(asks, 0)
	}
}

// restartFrom restarts the masters from the given one on, in turn.
func (j *jobs) restartFrom(i int) {
	if w := j.world; i < j.Masters {
		kills.apply(w, nil, w.masters[i], j.Fault.Amount)
		w.kernel.after(j.Fault.Amount, nil, func() { j.restartFrom(i + 1) })
	}
}

// holder returns a client that is at work, or nil.
func (j *jobs) holder() *client {
	if len(j.holders) == 0 {
		return nil
	}
	return j.worker(j.holders[0].Actor).client
}
