//go:build unix && !race

package chaos_test

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// maxJumpsBack limits the backward jumps, of two 2 s leases each, to 12 s in total. Masters retain
// a counter for ten minutes, and a jump of ten minutes could repeat a token.
const maxJumpsBack = 3

// scenario converts the script to a scenario that runs in the simulation or on real servers. The
// scenario calls observe after each step.
func (s script) scenario(observe func(*execution)) chaos.Scenario {
	play := func(world *chaos.Script) {
		one, two := newClient(world, 1, s.cuts[0]), newClient(world, 2, s.cuts[1])
		one.rival, two.rival = two, one
		x := &execution{world: world, clients: [2]*client{one, two}, faulty: s.faulty, observe: observe}

		for _, st := range s.steps {
			x.do(st)
		}
		for i, c := range slices.Backward(x.clients[:]) { // let the remaining holders finish
			if c.holds {
				x.do(step{action: work, client: i})
			}
		}
	}
	return chaos.Scenario{Name: "generated", TTL: 2 * time.Second, StepsMasterClock: s.movesClocks(), Play: play}
}

// An execution is the state of a running script.
type execution struct {
	world     *chaos.Script
	clients   [2]*client
	faulty    string
	jumpsBack int

	observe  func(*execution)
	observed int // completed calls to observe

	// racy is set when a master loses its key while a holder is backfilling keys. From then on,
	// timing can decide which client locks that master.
	racy bool
}

// do performs a step, or skips it if it does not apply in the current state.
func (x *execution) do(st step) {
	if !x.stepApplies(st) {
		return
	}

	world, c := x.world, x.clients[st.client]
	switch st.action {
	case work:
		c.work(x.racy)
	case pause:
		c.Stop()
		c.paused = true
		c.Narrate("is paused past its lease")
		x.outlastLeases()
	case delayWrite:
		c.SendWrite()
		c.delayed = true
		c.Narrate("sends a write that the network delays past its lease")
		x.outlastLeases()
	case kill:
		x.noteKeyLoss()
		world.Restart(x.faulty)
		world.Note("Master %s crashes and restarts empty.", x.faulty)
	case jump:
		x.noteKeyLoss()
		world.StepClock(x.faulty, 2*world.TTL)
		world.Note("Master %s's clock jumps ahead, so a lock on it expires early.", x.faulty)
	case jumpBack:
		x.jumpsBack++
		for _, master := range world.Masters() {
			world.StepClock(master, -2*world.TTL)
		}
		world.Note("All masters' clocks jump back.")
	}
	x.endStep()
}

// stepApplies reports whether a step can be performed in the current state.
func (x *execution) stepApplies(st step) bool {
	c := x.clients[st.client]
	switch st.action {
	case work, kill, jump:
		return true
	case pause, delayWrite:
		return c.needsLease
	case jumpBack:
		isFree := !c.needsLease && !c.rival.needsLease // a jump back would prolong a holder's keys
		return isFree && x.jumpsBack < maxJumpsBack
	default:
		return false
	}
}

// noteKeyLoss records that the faulty master is about to lose the lock's key.
func (x *execution) noteKeyLoss() {
	x.racy = x.racy || x.contested() != 0
	for _, c := range x.clients {
		c.lostKeyOn = x.faulty
	}
}

// endStep checks the holders' keys and leases, and then calls observe.
func (x *execution) endStep() {
	for _, c := range x.clients {
		if c.needsLease {
			c.checkKeysStay()
		}
	}
	// An unscripted lease expiry acts like an extra pause, so it makes the run inconclusive.
	for _, c := range x.clients {
		x.world.Require(!c.needsLease || c.InLease(), "a lease expired without a pause")
	}
	if x.world.Running() {
		x.observe(x)
		x.observed++
	}
}

// outlastLeases waits until all keys have expired.
func (x *execution) outlastLeases() {
	x.world.Wait(x.world.TTL + x.world.TTL/10)
	for _, c := range x.clients {
		c.needsLease = false
	}
}

// contested returns the masters on which a holder may backfill its key at any moment.
func (x *execution) contested() (masters masterSet) {
	for _, c := range x.clients {
		if c.needsLease {
			masters |= c.contested
		}
	}
	return masters
}
