//go:build unix && !race

package chaos_test

// The scripts of properties_test.go: how rapid draws one, and how it is played. Nothing here aims at a failure.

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
	client int // 0 or 1, for work and pause
}

type action int

const (
	work  action = iota // the client locks, reads and checks its lease; or, if it has done so, it writes and unlocks
	pause               // the client stands still until its lease has ended, if it has the lock
	kill                // the faulty master is killed, and restarts without its data
	jump                // the clock of the faulty master jumps two leases ahead
)

// scripts draws scripts with these faults. Each client reaches a majority of the masters.
func scripts(lock string, faults ...action) *rapid.Generator[script] {
	return scriptsOfAtLeast(0, lock, faults...)
}

// manySteps is for a property that must hold. rapid prefers short lists, in which the clients seldom meet.
const manySteps, maxSteps = 12, 20

// longScripts draws pauses, and either kills or clock jumps. Both together can repeat a token: see simulated_properties_test.go.
func longScripts(lock string) *rapid.Generator[script] {
	return rapid.OneOf(scriptsOfAtLeast(manySteps, lock, pause, kill), scriptsOfAtLeast(manySteps, lock, pause, jump))
}

// scriptsWithoutCuts draws long scripts that fit any number of masters, because only master A has faults.
func scriptsWithoutCuts(fault action) *rapid.Generator[script] {
	return scriptsOfAtLeast(manySteps, oneRedis, fault)
}

func scriptsOfAtLeast(minSteps int, lock string, faults ...action) *rapid.Generator[script] {
	scheme := schemeOf(lock)
	masters := rapid.SampledFrom([]string{"A", "B", "C", "D", "E"}[:scheme.Masters])
	minorities := rapid.SliceOfNDistinct(masters, 0, scheme.Masters-scheme.Quorum(), rapid.ID)
	actions := rapid.SampledFrom(append([]action{work, work}, faults...))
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

// renumbered gives the first step to the first client, so that a story begins with client 1.
func (s script) renumbered() script {
	if len(s.steps) > 0 && s.steps[0].client == 1 {
		s.cuts[0], s.cuts[1] = s.cuts[1], s.cuts[0]
		for i := range s.steps {
			s.steps[i].client = 1 - s.steps[i].client
		}
	}
	return s
}

func (s script) has(a action) bool {
	return slices.ContainsFunc(s.steps, func(st step) bool { return st.action == a })
}

// scenario returns the script in the form that both the simulation and real servers play.
func (s script) scenario() chaos.Scenario {
	return chaos.Scenario{Name: "drawn", TTL: 2 * time.Second, StepsMasterClock: s.has(jump), Play: s.play}
}

func (s script) play(world *chaos.Script) {
	one, two := newClient(world, 1, s.cuts[0]), newClient(world, 2, s.cuts[1])
	one.rival, two.rival = two, one
	clients := []*client{one, two}
	do := func(st step) {
		switch st.action {
		case work:
			clients[st.client].work()
		case pause:
			clients[st.client].pause()
		case kill:
			world.Restart(s.faulty)
		case jump:
			world.StepClock(s.faulty, 2*world.TTL)
		}
		// A lease that ends by itself is a pause which the script does not have. Such a run shows nothing.
		for _, c := range clients {
			world.Require(!c.needsLease || c.InLease(), "a lease has ended without a pause")
		}
	}

	for _, st := range s.steps {
		do(st)
	}
	for _, i := range []int{1, 0} { // at the end, each holder finishes its work
		if clients[i].holds {
			do(step{work, i})
		}
	}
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
	refusals   int // since the rival got the lock
}

func newClient(world *chaos.Script, number int, cuts []string) *client {
	c := &client{Client: world.Client(number), world: world}
	c.Partition(cuts...)
	c.reaches = slices.DeleteFunc(slices.Clone(world.Masters()), func(master string) bool { return slices.Contains(cuts, master) })
	return c
}

func (c *client) work() {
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
		c.lockAndRead()
	}
}

func (c *client) lockAndRead() {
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
	c.holds, c.needsLease, c.rival.refusals = true, true, 0
	c.world.AwaitKey(c.reaches...)
	c.Read()
	c.Check()
}

func (c *client) writeAndUnlock() {
	c.Write()
	c.Leave()
	c.holds, c.needsLease = false, false
	c.awaitReleases()
}

// awaitReleases lets the client's last requests arrive, because a call returns as soon as a majority has answered. It waits for
// longer than any stall of the machine that live.PlayUntilReached takes for harmless.
func (c *client) awaitReleases() { c.world.Wait(c.world.TTL / 32) }

// pause stops a holder until all leases have ended. The holder continues with its next work.
func (c *client) pause() {
	if c.needsLease {
		c.Stop()
		c.world.Wait(c.world.TTL + c.world.TTL/10)
		c.paused, c.needsLease, c.rival.needsLease = true, false, false
	}
}

// The locks, by their names in package schemes.
const (
	fiveMasters = "redlock"
	oneRedis    = "redlock-one"    // the same client on one master
	withReaders = "redlock-shared" // the same on five masters, with readers and writers
	usualLock   = "single"         // SET NX on one master, with a token from INCR
)

func schemeOf(lock string) chaos.Scheme {
	scheme, err := schemes.ByName(lock)
	if err != nil {
		panic(err)
	}
	return scheme
}
