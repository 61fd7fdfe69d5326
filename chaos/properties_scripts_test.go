//go:build unix && !race

package chaos_test

// This file generates and executes the scripts for properties_test.go. The generators are not
// biased toward any failure.
//
// A script is plain data, an execution performs its steps, and a client tracks the state of one of
// the two clients. A step can stop the run in two ways: violatedIf reports a bug in the lock, while
// world.Require only makes the run inconclusive, because a busy machine may be the cause.
//
// A holder "backfills" when it later sets its key on a master that was taken at the time of its
// grant.

import (
	"slices"
	"time"

	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/schemes"
)

// These are the locks under test, as package schemes names them.
const (
	fiveMasters = "redlock"
	oneRedis    = "redlock-one"    // the same client on one master
	withReaders = "redlock-shared" // the same on five masters, with readers and writers
	plainLock   = "single"         // SET NX on one master, with a token from INCR
)

// A script is a test case: a sequence of steps and faults for two clients that share a lock.
type script struct {
	cuts   [2][]string // the masters that each client cannot reach
	faulty string      // the only master that crashes or whose clock jumps ahead
	steps  []step
}

// A step is one action of a client, or one fault.
type step struct {
	action action
	client int // 0 or 1; ignored for master faults
}

type action int

const (
	work       action = iota // lock, read and check the lease; a holder writes and unlocks instead
	pause                    // pause a holder until its lease expires
	kill                     // kill the faulty master and restart it empty
	jump                     // move the faulty master's clock two leases ahead
	jumpBack                 // move all masters' clocks two leases back, if the lock is free
	delayWrite               // delay a holder's write until its lease expires

	// The remaining actions are used only by leaseScripts.
	longWork            // hold the lock until just before expiry by the client's clock
	slowClock           // slow down the client's clock, unless it holds the lock
	shortPauseInAcquire // request a free lock, and pause half a lease before the replies
	longPauseInAcquire  // the same, but pause for more than a lease
)

// maxJumpsBack limits the backward jumps, of two 2 s leases each, to 12 s in total. Masters retain
// a counter for ten minutes, and a jump of ten minutes could repeat a token.
const maxJumpsBack = 3

// scripts generates scripts with the given faults. Each client can reach a majority of the masters.
func scripts(lock string, faults ...action) *rapid.Generator[script] {
	return scriptsOfAtLeast(0, lock, faults...)
}

const (
	// manySteps is the minimum script length for a property that must hold. rapid favors short
	// slices, in which the clients rarely contend.
	manySteps = 12
	maxSteps  = 20
)

// longScripts generates scripts with pauses, delayed writes, and either crashes or clock jumps.
// Combining the last two can repeat a token, as properties_virtual_test.go shows.
func longScripts(lock string) *rapid.Generator[script] {
	return rapid.OneOf(
		scriptsOfAtLeast(manySteps, lock, pause, kill, delayWrite),
		scriptsOfAtLeast(manySteps, lock, pause, jump, jumpBack, delayWrite),
	)
}

// scriptsWithoutPartitions generates long scripts without partitions. Only master A fails, so they work
// with any number of masters.
func scriptsWithoutPartitions(fault action) *rapid.Generator[script] {
	// A single master has no minority from which a client could be partitioned.
	return scriptsOfAtLeast(manySteps, oneRedis, fault)
}

// scriptsOfAtLeast is like scripts, but with a minimum number of steps.
func scriptsOfAtLeast(minSteps int, lock string, faults ...action) *rapid.Generator[script] {
	scheme := schemeOf(lock)
	masters := rapid.SampledFrom(allMasters[:scheme.Masters])
	// Compute the minority size here, to avoid relying on the quorum code under test.
	minorities := rapid.SliceOfNDistinct(masters, 0, (scheme.Masters-1)/2, rapid.ID)
	// At least half of the choices are work, so that the clients make progress between faults.
	workChoices := slices.Repeat([]action{work}, max(len(faults), 2))
	actions := rapid.SampledFrom(append(workChoices, faults...))
	steps := rapid.Custom(func(t *rapid.T) step {
		return step{action: actions.Draw(t, "action"), client: rapid.IntRange(0, 1).Draw(t, "client")}
	})

	return rapid.Custom(func(t *rapid.T) script {
		return script{
			faulty: masters.Draw(t, "faulty master"),
			cuts:   [2][]string{minorities.Draw(t, "cuts of one client"), minorities.Draw(t, "cuts of the other")},
			steps:  rapid.SliceOfN(steps, minSteps, maxSteps).Draw(t, "steps"),
		}.renumbered()
	})
}

// renumbered swaps the clients if necessary, so that client 1 (index 0) is always the first to act.
func (s script) renumbered() script {
	isClientStep := func(st step) bool { return st.action != kill && st.action != jump && st.action != jumpBack }
	first := slices.IndexFunc(s.steps, isClientStep)
	if first >= 0 && s.steps[first].client == 1 {
		s.cuts[0], s.cuts[1] = s.cuts[1], s.cuts[0]
		for i := range s.steps {
			s.steps[i].client = 1 - s.steps[i].client
		}
	}
	return s
}

func (s script) movesClocks() bool {
	return slices.ContainsFunc(s.steps, func(st step) bool { return st.action == jump || st.action == jumpBack })
}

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

// A client repeatedly increments the counter. Faults occur between its lease check and its write.
type client struct {
	*chaos.Client
	world   *chaos.Script
	rival   *client
	reaches []string // the masters from which it is not partitioned

	holds      bool // it has acquired the lock and not released it
	needsLease bool // it holds the lock, and no scripted fault has outlasted its lease
	paused     bool
	delayed    bool // its write is delayed in the network
	refusals   int  // failed attempts since the rival acquired the lock

	// contested is the set of masters that had the rival's key when this client acquired the lock.
	// The client backfills its own key some time after they become free.
	contested masterSet

	// lostKeyOn is the master that a fault has hit since this client's grant, if any.
	lostKeyOn string

	// keysSeen lists the masters that had this client's key after the last step, and must keep it.
	keysSeen []string
}

// newClient starts a client that is partitioned from the masters in cuts.
func newClient(world *chaos.Script, number int, cuts []string) *client {
	c := &client{Client: world.Client(number), world: world}
	c.Partition(cuts...)
	if len(cuts) > 0 {
		c.Narrate("cannot reach " + setOf(cuts).String())
	}
	c.reaches = slices.DeleteFunc(slices.Clone(world.Masters()), func(master string) bool {
		return slices.Contains(cuts, master)
	})
	return c
}

// work resumes the client if it is paused, and performs the next half of its increment.
func (c *client) work(racy bool) {
	if c.paused {
		c.Continue()
		c.paused = false
	}

	// An attempt can wait a quarter of a lease for partitioned masters, so further attempts would
	// outlast the rival's lease.
	const maxRefusals = 2
	hasGivenUp := c.refusals == maxRefusals && c.rival.needsLease
	switch {
	case c.holds:
		c.writeAndUnlock()
	case !hasGivenUp:
		c.lockAndRead(racy)
	}
}

// lockAndRead makes one attempt to acquire the lock. If it succeeds, the client reads the counter
// and checks its lease.
func (c *client) lockAndRead(racy bool) {
	var taken []string // the reachable masters that already have a key
	for _, master := range c.reaches {
		if c.world.HasKey(master) {
			taken = append(taken, master)
		}
	}

	began := c.world.Now()
	c.TryAcquire()
	if !c.Granted() {
		c.requireRivalExplainsRefusal(began)
		c.refusals++
		c.awaitReleases()
		return
	}

	// A second valid lease is a bug, unless a fault has freed a majority of the masters.
	free := len(c.reaches) - len(taken)
	majorityWasFree := 2*free > len(c.world.Masters())
	faultExplainsIt := c.rival.lostKeyOn != "" && (majorityWasFree || racy)
	oneHolder.violatedIf(c.world, c.GrantedDuringLease() && !faultExplainsIt)

	c.holds, c.needsLease = true, true
	c.contested = setOf(taken)
	c.lostKeyOn, c.keysSeen = "", nil
	c.rival.refusals = 0

	c.world.AwaitKey(c.reaches...)
	c.Read()
	c.Check()
}

// requireRivalExplainsRefusal makes the run inconclusive if the attempt that started at began timed
// out or was refused a free lock.
func (c *client) requireRivalExplainsRefusal(began time.Duration) {
	// Without a partition, an attempt reaches the master timeout (a tenth of the lease) only on
	// a busy machine.
	isPartitioned := len(c.reaches) < len(c.world.Masters())
	timedOut := c.world.Now()-began >= c.world.TTL/10
	c.world.Require(isPartitioned || !timedOut, "an attempt timed out")
	c.world.Require(c.rival.needsLease, "a client did not get a free lock")
}

// writeAndUnlock completes the client's write, and releases the lock.
func (c *client) writeAndUnlock() {
	if c.delayed {
		c.DeliverWrite()
	} else {
		c.Write()
	}
	c.Leave()
	c.holds, c.needsLease, c.delayed = false, false, false
	c.awaitReleases()
}

// checkKeysStay stops the run if a master has lost the holder's key since the last step. A stall can
// delay a key, but cannot delete one during the lease.
func (c *client) checkKeysStay() {
	var seen, lost []string
	for _, master := range c.reaches {
		switch {
		case master == c.lostKeyOn: // a fault explains the loss
		case c.contested.has(master): // the key may be the rival's
		case c.world.HasKey(master):
			seen = append(seen, master)
		case slices.Contains(c.keysSeen, master):
			lost = append(lost, master)
		}
	}
	c.keysSeen = seen

	// Read the time after the keys, because the lease may have expired in a stall.
	if len(lost) > 0 && c.leaseOutlasts(0) {
		c.Narrate("has LOST ITS KEY on " + setOf(lost).String() + " during its lease")
		keysStay.violatedIf(c.world, true)
	}
}

// leaseOutlasts reports whether the client's lease will still be valid after d.
func (c *client) leaseOutlasts(d time.Duration) bool {
	return c.world.Now()+d+chaos.Rounding < c.Until()
}

// awaitReleases waits for requests still in flight, because a call returns as soon as a majority
// has replied. The wait exceeds any stall that live.PlayUntilReached considers harmless.
func (c *client) awaitReleases() { c.world.Wait(c.world.TTL / 32) }

// schemeOf returns the scheme of one of the locks under test.
func schemeOf(lock string) chaos.Scheme {
	scheme, err := schemes.ByName(lock)
	if err != nil {
		panic(err)
	}
	return scheme
}
