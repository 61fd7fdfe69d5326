package rules

import (
	"cmp"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// The rules for a success beside a faulty minority: a rival is refused for the whole lease. Every rule
// reads the keys right after a success, but a lock may also delete them later, in the background.

// A minorityFault begins a fault of some masters that the holder notices. It returns the function that ends the fault.
type minorityFault func(s *chaos.Script, holder *chaos.Client, masters []string) (end func())

var (
	heldBesideSilent   = heldBeside("silent", silence)
	heldBesideDown     = durable(heldBeside("down", kill))
	heldBesideFailing  = heldBeside("failing", failWrites)
	heldBesideRefusing = heldBeside("refusing", refuse)
)

// heldToTheEnd needs no minority, so it also judges a lock on one master.
var heldToTheEnd = chaos.Scenario{
	Name:   "held-to-the-end",
	Source: guarantees + ": mutual exclusion",
	About:  "all masters work, and client 1 extends its lease if it can; client 2 must be refused for the whole lease",
	TTL:    time.Second,
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		warmUp(one, two)
		one.Acquire()
		isRefusedUntil(s, one, two, s.Now()+s.TTL/3)
		if s.Extends() {
			one.Extend()
		}
		isRefusedUntil(s, one, two, one.Until())
		one.Leave()
	},
}

// durable lets restarted masters keep their data, because a lock need not survive its loss.
func durable(rule chaos.Scenario) chaos.Scenario {
	rule.Durable = true
	return rule
}

// silence hits only one master, because each may cost the lock a timeout.
func silence(_ *chaos.Script, holder *chaos.Client, masters []string) (end func()) {
	holder.Partition(masters[0])
	return func() { holder.Heal(masters[0]) }
}

func kill(s *chaos.Script, _ *chaos.Client, masters []string) (end func()) {
	s.Kill(masters...)
	return func() { s.Start(masters...) }
}

func failWrites(s *chaos.Script, _ *chaos.Client, masters []string) (end func()) {
	s.FailWrites(true, masters...)
	return func() { s.FailWrites(false, masters...) }
}

// refuse takes a holder's key from the masters. Before the acquire, it gives them the key of a client that has died.
func refuse(s *chaos.Script, holder *chaos.Client, masters []string) (end func()) {
	if holder.InLease() {
		s.DropKey(masters...)
		return func() {}
	}
	earlier := s.NewClient()
	all := takeLock(s, earlier)
	earlier.Die()
	s.DropKey(without(all, masters)...)
	return func() {}
}

// heldBeside returns the rule for one fault. The fault begins before an acquire, and later between an acquire and an extension.
func heldBeside(state string, begin minorityFault) chaos.Scenario {
	return chaos.Scenario{
		Name:       "held-with-minority-" + state,
		Source:     guarantees + ": mutual exclusion",
		About:      "a minority is " + state + " while a client acquires or extends; after a success, a rival must be refused for the whole lease",
		TTL:        3 * time.Second, // a lock may have fixed timeouts
		MinServers: 3,
		Play: func(s *chaos.Script) {
			one, two := s.Client(1), s.Client(2)
			warmUp(one, two)
			one.BlameExtensionIf(twice(s, func() bool {
				end := begin(s, one, s.Masters()[:len(s.Minority())])
				one.Acquire()
				isRefusedUntil(s, one, two, s.Now()+s.TTL/3)
				return !extendsAndKeepsPromise(s, one, two, end)
			}), extensionNeedsAll)
			if !s.Extends() {
				return
			}

			three := s.NewClient() // the first holder may still avoid the masters that had the fault
			three.BlameExtensionIf(twice(s, func() bool {
				acquireAlone(s, three)
				s.Wait(s.TTL / 20) // the requests to the last masters may run in the background, and a new lease must show
				keys := s.MastersWithKey()
				spare := len(keys) - len(s.Majority())
				if spare <= 0 {
					s.Note("the lock has asked only a majority, so it has no master to spare before an extension")
					return false
				}
				return !extendsAndKeepsPromise(s, three, two, begin(s, three, keys[:spare]))
			}), extensionNeedsAll)
		},
	}
}

// extendsAndKeepsPromise lets the holder extend its lease, if the lock has extensions, and then ends the fault, so that the
// rival can use every master. The rival must be refused until the lease ends. The result is false if the extension has failed.
func extendsAndKeepsPromise(s *chaos.Script, holder, rival *chaos.Client, endFault func()) bool {
	defer holder.Leave()
	if s.Extends() {
		extended := prolongsInTwoTries(s, holder)
		s.Require(holder.InLease(), "the holder's lease has ended too early")
		if !extended {
			endFault()
			return false
		}
	}
	endFault()
	isRefusedUntil(s, holder, rival, cmp.Or(holder.Until(), s.Now()+s.TTL/3)) // a lock may state no end
	return true
}

// prolongsInTwoTries reports whether the holder can prolong its lease. The first try of a correct lock
// gains nothing if a timeout hides a reply, or if the lock has just extended its lease by itself.
func prolongsInTwoTries(s *chaos.Script, holder *chaos.Client) bool {
	if holder.Prolongs() {
		return true
	}
	s.Wait(s.TTL / 20)
	return holder.Prolongs()
}

// isRefusedUntil lets the rival ask again and again, and blames the lock if the rival gets it during the holder's lease.
func isRefusedUntil(s *chaos.Script, holder, rival *chaos.Client, end time.Duration) {
	for s.Running() && s.Now() < end {
		rival.TryAcquire()
		s.BlameIf(both(holder, rival), chaos.BreaksPromise)
		rival.Leave()
		s.Wait(min(s.TTL/20, max(end-s.Now(), 0)))
	}
}
