package sim

import (
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// A LoadFault is the fault injected into a [Load].
type LoadFault struct {
	Kind   LoadFaultKind
	Amount time.Duration // duration of the fault, or size of the clock jump

	// Fsync and Loses turn MasterDown into a power loss. Set at most one. Fsync models a master
	// that receives only this lock's writes, and Loses a master kept busy by other writes.
	Fsync time.Duration // minimum interval between fsyncs
	Loses time.Duration // time since the last fsync
}

// A LoadFaultKind specifies what happens to a random master, to all masters or to the holder.
type LoadFaultKind int

// The kinds of fault. Those that target the holder have no effect if the lock is not held.
const (
	Undisturbed    LoadFaultKind = iota
	MasterDown                   // a master restarts with its data
	MasterEmptied                // a master restarts empty
	MasterIsolated               // a master is partitioned with the first half of the clients
	MasterClock
	HolderPaused
	HolderDies
	AllEmptied // MasterEmptied for each master, as soon as the previous one is back
	AllClocks
)

// A Moment specifies when a fault is injected.
type Moment struct {
	From   Anchor
	Turn   int // zero-based
	Offset time.Duration
}

// An Anchor is the event from which a [Moment] is measured. A turn starts once a job is waiting and
// the previous holder has left, and lasts until its own holder leaves.
type Anchor int

// The supported anchors.
const (
	RunStart  Anchor = iota
	TurnStart        // if the turn's grant comes first, the run stops without the fault
	Grant
)

type faultState int

const (
	notDue faultState = iota
	due
	injected
)

// scheduleFault schedules the fault if reached is its anchor. It ends the run if a fault anchored
// at TurnStart is still pending when the lock is granted.
func (j *jobs) scheduleFault(reached Anchor) {
	inTurn := j.turns == j.At.Turn && j.arrived > j.At.Turn
	switch {
	case j.fault == notDue && reached == j.At.From && (inTurn || reached == RunStart):
		j.fault = due
		j.world.kernel.after(j.At.Offset, nil, j.inject)
	case j.fault == due && reached == Grant && j.At.From == TurnStart:
		j.over = true
	}
}

// inject applies the load's fault now and starts the Watch period. For [Runner.WaitAfter], it also
// makes a client request the lock. A fault that targets the holder has no effect if there is none.
func (j *jobs) inject() {
	w, k, f := j.world, j.world.kernel, j.Fault
	j.fault, j.faultAt = injected, k.now
	k.after(j.Watch, nil, func() { j.over = j.over || !j.decided() })
	requester := &j.workers[0] // this client is already connected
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
		requester = &j.workers[1]
	}
	if j.measuresWait {
		j.assign(requester, 0)
	}
}

// restartFrom restarts the masters one at a time, beginning with master i.
func (j *jobs) restartFrom(i int) {
	if w := j.world; i < j.Masters {
		kills.apply(w, nil, w.masters[i], j.Fault.Amount)
		w.kernel.after(j.Fault.Amount, nil, func() { j.restartFrom(i + 1) })
	}
}

// holder returns a client in the critical section, or nil if there is none.
func (j *jobs) holder() *client {
	if len(j.holders) == 0 {
		return nil
	}
	return j.worker(j.holders[0].Actor).client
}
