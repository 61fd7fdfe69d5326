//go:build unix && !race

package chaos_test

// The scripts of properties_test.go: how rapid generates one, and how it runs. Nothing here is biased toward a failure.

import (
	"slices"
	"time"

	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/schemes"
)

// A script is what happens to two clients and their lock.
type script struct {
	cuts   [2][]string // the masters that each client cannot reach
	faulty string      // the one master that is killed, or whose clock jumps
	steps  []step
}

type step struct {
	action action
	client int // 0 or 1, for the actions of a client
}

type action int

const (
	work       action = iota // the client locks, reads and checks its lease; or, if it has done so, it writes and unlocks
	pause                    // the client stands still until its lease has ended, if it has the lock
	kill                     // the faulty master is killed, and restarts without its data
	jump                     // the clock of the faulty master jumps two leases ahead
	jumpBack                 // the clocks of all masters jump two leases back, if the lock is free
	delayWrite               // the client writes, if it has the lock, and the network holds that write until the lease has expired

	// Only the scripts of properties_leases_test.go have these.
	longWork            // the client keeps the lock until its lease has almost expired by its own clock
	slowClock           // the client's clock runs slow from now on, if it does not have the lock
	shortPauseInAcquire // the client requests a free lock, and is paused for half a lease before it reads the replies
	longPauseInAcquire  // the same, for more than a lease
)

// maxJumpsBack keeps the jumps at 12 s in total. The masters keep a counter for ten minutes, and a jump that far back may repeat a token.
const maxJumpsBack = 3

// scripts draws scripts with these faults. Each client reaches a majority of the masters.
func scripts(lock string, faults ...action) *rapid.Generator[script] {
	return scriptsOfAtLeast(0, lock, faults...)
}

// manySteps is for a property that must hold. rapid prefers short lists, in which the clients seldom meet.
const manySteps, maxSteps = 12, 20

// longScripts draws pauses, delayed writes, and either kills or clock jumps. Both together can repeat a token: see
// properties_simulated_test.go.
func longScripts(lock string) *rapid.Generator[script] {
	return rapid.OneOf(
		scriptsOfAtLeast(manySteps, lock, pause, kill, delayWrite),
		scriptsOfAtLeast(manySteps, lock, pause, jump, jumpBack, delayWrite),
	)
}

// scriptsWithoutCuts draws long scripts that fit any number of masters, because only master A has faults.
func scriptsWithoutCuts(fault action) *rapid.Generator[script] {
	return scriptsOfAtLeast(manySteps, oneRedis, fault)
}

func scriptsOfAtLeast(minSteps int, lock string, faults ...action) *rapid.Generator[script] {
	scheme := schemeOf(lock)
	masters := rapid.SampledFrom([]string{"A", "B", "C", "D", "E"}[:scheme.Masters])
	minorities := rapid.SliceOfNDistinct(masters, 0, (scheme.Masters-1)/2, rapid.ID) // not from the quorum, which is under test
	actions := rapid.SampledFrom(append(slices.Repeat([]action{work}, max(len(faults), 2)), faults...))
	steps := rapid.Custom(func(t *rapid.T) step {
		return step{actions.Draw(t, "action"), rapid.IntRange(0, 1).Draw(t, "client")}
	})
	return rapid.Custom(func(t *rapid.T) script {
		return script{
			faulty: masters.Draw(t, "faulty master"),
			cuts:   [2][]string{minorities.Draw(t, "cuts of one client"), minorities.Draw(t, "cuts of the other")},
			steps:  rapid.SliceOfN(steps, minSteps, maxSteps).Draw(t, "steps"),
		}.renumbered()
	})
}

// renumbered gives the first step of a client to the first client, so that a story begins with client 1.
func (s script) renumbered() script {
	first := slices.IndexFunc(s.steps, func(st step) bool { return st.action != kill && st.action != jump && st.action != jumpBack })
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

// scenario returns the script in the form that both the simulation and real masters run. It calls observe after each step.
func (s script) scenario(observe func(*execution)) chaos.Scenario {
	return chaos.Scenario{Name: "generated", TTL: 2 * time.Second, StepsMasterClock: s.movesClocks(), Play: func(world *chaos.Script) {
		one, two := newClient(world, 1, s.cuts[0]), newClient(world, 2, s.cuts[1])
		one.rival, two.rival = two, one
		x := &execution{world: world, clients: [2]*client{one, two}, faulty: s.faulty, observe: observe}
		for _, st := range s.steps {
			x.do(st)
		}
		for _, i := range []int{1, 0} { // at the end, each holder finishes its work
			if x.clients[i].holds {
				x.do(step{work, i})
			}
		}
	}}
}

// An execution is a script while it runs.
type execution struct {
	world     *chaos.Script
	clients   [2]*client
	faulty    string
	jumpsBack int

	observe  func(*execution)
	observed int // the number of earlier calls of observe

	// racy is true once a master has lost its key while a client was setting its keys in the background. From then on, timing can
	// decide which client gets a master.
	racy bool
}

func (x *execution) do(st step) {
	world, c := x.world, x.clients[st.client]
	isFree := !c.needsLease && !c.rival.needsLease
	switch {
	case st.action == work:
		c.work(x.racy)
	case st.action == pause && c.needsLease:
		c.Stop()
		c.paused = true
		c.Narrate("is paused past its lease")
		x.outlastLeases()
	case st.action == delayWrite && c.needsLease:
		c.SendWrite()
		c.delayed = true
		c.Narrate("sends a write that the network delays past its lease")
		x.outlastLeases()
	case st.action == kill:
		x.noteKeyLoss()
		world.Restart(x.faulty)
		world.Note("Master %s crashes, and restarts empty.", x.faulty)
	case st.action == jump:
		x.noteKeyLoss()
		world.StepClock(x.faulty, 2*world.TTL)
		world.Note("The clock of master %s jumps ahead, so a lock on it expires early.", x.faulty)
	case st.action == jumpBack && isFree && x.jumpsBack < maxJumpsBack: // it would prolong the keys of a holder
		x.jumpsBack++
		for _, master := range world.Masters() {
			world.StepClock(master, -2*world.TTL)
		}
		world.Note("The clocks of all masters jump back.")
	default:
		return
	}
	x.endStep()
}

// noteKeyLoss records that the faulty master is about to lose the lock's key.
func (x *execution) noteKeyLoss() {
	x.racy = x.racy || x.contested() != 0
	for _, c := range x.clients {
		c.lostKeyOn = x.faulty
	}
}

func (x *execution) endStep() {
	// A lease that expires by itself is a pause which the script does not have. Such a run shows nothing.
	for _, c := range x.clients {
		x.world.Require(!c.needsLease || c.InLease(), "a lease has expired without a pause")
	}
	if x.world.Running() {
		x.observe(x)
		x.observed++
	}
}

// outlastLeases waits until all keys have expired.
func (x *execution) outlastLeases() {
	x.world.Wait(x.world.TTL + x.world.TTL/10)
	x.clients[0].needsLease, x.clients[1].needsLease = false, false
}

// contested returns the masters on which a holder may set its key at any moment.
func (x *execution) contested() (masters masterSet) {
	for _, c := range x.clients {
		if c.needsLease {
			masters |= c.contested
		}
	}
	return masters
}

// A client increments the counter again and again. Faults come between its check of the lease and its write.
type client struct {
	*chaos.Client
	world   *chaos.Script
	rival   *client
	reaches []string

	holds      bool // by its own account
	needsLease bool // it holds the lock, and no pause has ended its lease
	paused     bool
	delayed    bool // the network holds its write
	refusals   int  // since the rival got the lock

	// contested has the masters on which the rival had a key when this client got the lock. The client sets its key there in the
	// background, some time after they have become free.
	contested masterSet

	// lostKeyOn is the master that a fault has hit since this client's grant, if any.
	lostKeyOn string
}

func newClient(world *chaos.Script, number int, cuts []string) *client {
	c := &client{Client: world.Client(number), world: world}
	c.Partition(cuts...)
	if len(cuts) > 0 {
		c.Narrate("cannot reach " + setOf(cuts).String())
	}
	c.reaches = slices.DeleteFunc(slices.Clone(world.Masters()), func(master string) bool { return slices.Contains(cuts, master) })
	return c
}

func (c *client) work(racy bool) {
	if c.paused {
		c.Continue()
		c.paused = false
	}
	// An attempt can wait a quarter of a lease for masters that are cut off, so more attempts would outlast the rival's lease.
	hasGivenUp := c.refusals == 2 && c.rival.needsLease
	switch {
	case c.holds:
		c.writeAndUnlock()
	case !hasGivenUp:
		c.lockAndRead(racy)
	}
}

func (c *client) lockAndRead(racy bool) {
	taken := slices.DeleteFunc(slices.Clone(c.reaches), func(master string) bool { return !c.world.HasKey(master) })
	began := c.world.Now()
	c.TryAcquire()
	if !c.Granted() {
		// Without a cut, only a busy machine lets an attempt last for a master timeout, which is a tenth of the lease.
		hasCuts, timedOut := len(c.reaches) < len(c.world.Masters()), c.world.Now()-began >= c.world.TTL/10
		c.world.Require(hasCuts || !timedOut, "an attempt has timed out")
		c.world.Require(c.rival.needsLease, "a client did not get a free lock")
		c.refusals++
		c.awaitReleases()
		return
	}
	// A second valid lease is a bug, unless a fault has freed a majority of the masters.
	majorityWasFree := 2*(len(c.reaches)-len(taken)) > len(c.world.Masters())
	faultExplainsIt := c.rival.lostKeyOn != "" && (majorityWasFree || racy)
	oneHolder.violatedIf(c.world, c.GrantedDuringLease() && !faultExplainsIt)

	c.holds, c.needsLease, c.rival.refusals = true, true, 0
	c.contested, c.lostKeyOn = setOf(taken), ""
	c.world.AwaitKey(c.reaches...)
	c.Read()
	c.Check()
}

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

// awaitReleases lets the client's last requests arrive, because a call returns as soon as a majority has answered. It waits for
// longer than any stall of the machine that live.PlayUntilReached takes for harmless.
func (c *client) awaitReleases() { c.world.Wait(c.world.TTL / 32) }

// The locks, by their names in package schemes.
const (
	fiveMasters = "redlock"
	oneRedis    = "redlock-one"    // the same client on one master
	withReaders = "redlock-shared" // the same on five masters, with readers and writers
	plainLock   = "single"         // SET NX on one master, with a token from INCR
)

func schemeOf(lock string) chaos.Scheme {
	scheme, err := schemes.ByName(lock)
	if err != nil {
		panic(err)
	}
	return scheme
}
