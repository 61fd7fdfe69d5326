package rules

import (
	"cmp"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// Rules for calls that succeed despite a faulty minority: other clients must be refused for the
// whole lease. Every rule checks the keys right after a successful call, but a lock could still
// delete them later in the background.

// A minorityFault injects a fault, visible to the holder, on some of the masters. It returns a
// function that clears the fault.
type minorityFault func(s *chaos.Script, holder *chaos.Client, masters []string) (end func())

var (
	heldWithMinoritySilent   = heldWithMinority("silent", silence)
	heldWithMinorityDown     = durable(heldWithMinority("down", kill))
	heldWithMinorityFailing  = heldWithMinority("failing", failWrites)
	heldWithMinorityRefusing = heldWithMinority("refusing", refuse)
)

// heldToTheEnd needs no minority, so it also applies to single-master locks.
var heldToTheEnd = chaos.Scenario{
	Name:   "held-to-the-end",
	Source: guarantees + ": mutual exclusion",
	About:  "all masters are healthy, and client 1 extends its lease if it can; client 2 must be refused for the whole lease",
	TTL:    time.Second,
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		warmUp(one, two)
		one.Acquire()
		expectRefusalsUntil(s, one, two, s.Now()+s.TTL/3)
		if s.Extends() {
			one.Extend()
		}
		expectRefusalsUntil(s, one, two, one.Until())
		one.Leave()
	},
}

// durable enables persistence for a rule, because a lock is not required to survive data loss.
func durable(rule chaos.Scenario) chaos.Scenario {
	rule.Durable = true
	return rule
}

// silence partitions the holder from just one master, because each one may cost a timeout.
func silence(_ *chaos.Script, holder *chaos.Client, masters []string) (end func()) {
	if len(masters) == 0 {
		return func() {}
	}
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

// refuse makes the masters refuse the holder. If the holder has a lease, refuse deletes its key
// from them. Otherwise it leaves a dead client's key on them.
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

// heldWithMinority returns the rule for one kind of fault. The fault is injected first before an
// acquisition, and then between an acquisition and an extension.
func heldWithMinority(state string, begin minorityFault) chaos.Scenario {
	return chaos.Scenario{
		Name:       "held-with-minority-" + state,
		Source:     guarantees + ": mutual exclusion",
		About:      "a minority is " + state + " during an acquire or extension; if the call succeeds, other clients must be refused for the whole lease",
		TTL:        3 * time.Second, // a lock may have fixed timeouts
		MinServers: 3,
		Play: func(s *chaos.Script) {
			one, two := s.Client(1), s.Client(2)
			warmUp(one, two)
			one.BlameExtensionIf(failsTwice(s, func() bool {
				end := begin(s, one, s.Masters()[:len(s.Minority())])
				one.Acquire()
				expectRefusalsUntil(s, one, two, s.Now()+s.TTL/3)
				return !extendsAndKeepsPromise(s, one, two, end)
			}), extensionNeedsAll)
			if !s.Extends() {
				return
			}

			three := s.NewClient() // the first holder may still skip the masters that failed
			three.BlameExtensionIf(failsTwice(s, func() bool {
				acquireAlone(s, three)
				// Let background requests reach the remaining masters, and make a new lease
				// distinguishable from this one.
				s.Wait(s.TTL / 20)
				keys := s.MastersWithKey()
				spare := len(keys) - len(s.Majority())
				if spare <= 0 {
					s.Note("the lock contacted only a majority, so it has no master to spare before an extension")
					return false
				}
				return !extendsAndKeepsPromise(s, three, two, begin(s, three, keys[:spare]))
			}), extensionNeedsAll)
		},
	}
}

// extendsAndKeepsPromise has the holder extend its lease, if the lock supports that, and then
// clears the fault so that the rival can use every master. The rival must be refused until the
// lease expires. It returns false if the extension failed.
func extendsAndKeepsPromise(s *chaos.Script, holder, rival *chaos.Client, endFault func()) bool {
	defer holder.Leave()
	if s.Extends() {
		extended := prolongsInTwoTries(s, holder)
		s.Require(holder.InLease(), "the holder's lease expired too early")
		if !extended {
			endFault()
			return false
		}
	}
	endFault()
	// Until is zero if the lock reports no expiry.
	expectRefusalsUntil(s, holder, rival, cmp.Or(holder.Until(), s.Now()+s.TTL/3))
	return true
}

// prolongsInTwoTries requests up to two extensions and reports whether one lengthened the holder's
// lease. Even a correct lock may gain nothing on the first try, if a reply times out or the lock
// has just extended itself.
func prolongsInTwoTries(s *chaos.Script, holder *chaos.Client) bool {
	if holder.Prolongs() {
		return true
	}
	s.Wait(s.TTL / 20)
	return holder.Prolongs()
}

// expectRefusalsUntil has the rival keep trying until end, and blames the lock if an attempt
// succeeds during the holder's lease.
func expectRefusalsUntil(s *chaos.Script, holder, rival *chaos.Client, end time.Duration) {
	for s.Running() && s.Now() < end {
		rival.TryAcquire()
		s.BlameIf(bothHold(holder, rival), chaos.BreaksPromise)
		rival.Leave()
		s.Wait(min(s.TTL/20, max(end-s.Now(), 0)))
	}
}
