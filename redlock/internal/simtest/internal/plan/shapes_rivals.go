package plan

import (
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/internal/change"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/random"
)

// This file generates plans in which calls, deadlines and revocations race. A plan lists the clients,
// callers and faults of one simulated run. It has no expectations of its own, because the same
// checkers watch every run.
//
// A repeated value in a call of OneOf is more likely to be chosen. A caller belongs to client 0 and
// takes the lock "a", unless it says otherwise. Its Hold is how long it works under the lock, and it
// is steady if no random option cuts its call or its lock short. g.kinds lists the kinds of lock that
// new callers choose from, and g.extras is the chance, in percent, of each unusual option.

// atMostThreeMasters drops all further masters, so that the plan runs faster.
func (g *generator) atMostThreeMasters() {
	if len(g.Masters) > 3 {
		g.Masters = g.Masters[:3]
		g.setups = []change.Setup{majoritySetup(0, 3)}
	}
}

// briefRivals generates rivals whose work and whose deadlines last only a few round trips. So a
// release or a cancelation comes at every point of an attempt, and before the client has repaired or
// rolled back anything.
func (g *generator) briefRivals() {
	const trip = 10 * ms
	g.ttl = 10 * second
	g.kinds = random.OneOf(g, []Kind{Writer}, []Kind{TwoSlots}, []Kind{TwoSlots}, []Kind{Reader, Writer})
	g.useExactMasters(3)
	for _, client := range g.addNearClients(3) {
		for master := range g.Masters { // each client is closest to a different master
			g.Clients[client].Trips[master] = trip * time.Duration(1+(client+master)%3) / 3
		}
	}

	for round := range 6 {
		name := strconv.Itoa(round)
		for _, client := range append(g.allClients(), 0) { // client 0 has two callers
			c := CallerSpec{
				Client: client,
				Call:   random.OneOf(g, CallTryAcquire, CallAcquire, CallDo, CallAcquireAll, CallAcquireAll),
				Locks:  []string{name},
				Start:  time.Duration(round)*second + g.between(0, trip/2),
				Hold:   random.OneOf(g, 0, 0, g.between(0, 2*trip)),
			}
			if g.Percent(50) {
				c.Deadline = g.between(trip/2, 2*trip)
			}
			g.addSteadyCaller(c)
			if c.Call == CallAcquireAll { // it competes only for its first lock
				ownLock := name + " of " + strconv.Itoa(len(g.Callers))
				g.Callers[len(g.Callers)-1].Locks = []string{name, ownLock}
			}
		}
	}
	g.Length = g.ttl
}

// changingQuorums generates a series of grants, each of which misses a different minority of the
// masters. Two grants may therefore share only one master, whose clock may be wrong.
func (g *generator) changingQuorums() {
	const grants, period = 8, 300 * ms
	g.ttl = 2 * second
	g.extras = 0
	n := random.OneOf(g, 3, 3, 3, 5)
	g.useExactMasters(n)
	for _, master := range g.subset(1+g.IntN(2), g.allMasters()) {
		g.Masters[master].Ahead = random.OneOf(g, 3*second, time.Hour, -3*second, -time.Hour)
	}
	g.addNearClients(2)

	for i := range grants {
		start := time.Duration(i) * period
		client := g.IntN(2)
		g.Faults = append(g.Faults, Fault{
			Kind:    FaultRefuse,
			At:      start,
			For:     period / 2,
			Clients: []int{client},
			Masters: g.subset(n/2, g.allMasters()),
		})
		g.addSteadyCaller(CallerSpec{Client: client, Call: CallTryAcquire, Start: start + ms})
	}
	g.Length = grants*period + g.ttl
}

// longOutage partitions a waiter for so long that each of its backoffs reaches its limit, and its
// place in the queue may expire. The holder releases the lock as soon as the waiter must have
// recovered.
func (g *generator) longOutage() {
	const waiter = 1 // client 0 is the holder
	g.ttl = 30 * second
	g.kinds = []Kind{random.OneOf(g, Writer, Writer, TwoSlots)}
	g.atMostThreeMasters()
	if g.Percent(70) { // with several masters, the first subscription that is back hides the others
		g.Masters = g.Masters[:1]
		g.setups = []change.Setup{majoritySetup(0, 1)}
	}
	g.addNearClients(2)
	g.Clients[waiter].Retry = second // fewer attempts make a cheaper plan

	f := Fault{
		Kind:    random.OneOf(g, FaultRefuse, FaultRefuse, FaultRefuse, FaultPartition),
		At:      2 * second,
		Clients: []int{waiter},
		Masters: g.allMasters(),
	}
	f.For = g.between(12*second, 80*second)
	g.Faults = append(g.Faults, f)

	recovered := f.HealedAt(&g.Plan)
	for i := range 3 { // the waiters of these locks poll at different times
		lock := []string{strconv.Itoa(i)}
		g.addSteadyCaller(CallerSpec{
			Call:       CallAcquire,
			Locks:      lock,
			AutoExtend: noLimit,
			Hold:       recovered + time.Duration(i)*1300*ms,
		})
		g.fillOtherSlots()

		call := random.OneOf(g, CallAcquire, CallDo, CallLead)
		g.addSteadyCaller(CallerSpec{Client: waiter, Call: call, Locks: lock, Start: second})
	}
	g.Length = recovered + 6*second
}

// lateRevocations generates an operator who revokes what Status has shown a while ago. By then the
// lock may have another holder, or be in the minimum hold of one.
func (g *generator) lateRevocations() {
	g.ttl = random.OneOf(g, second, 2*second)
	g.atMostThreeMasters()
	g.addNearClients(3)

	work := g.ttl / 8
	for client := 1; client <= 2; client++ { // client 0 is the operator
		g.addSteadyCaller(CallerSpec{
			Client: client,
			Call:   random.OneOf(g, CallAcquire, CallDo),
			Again:  3,
			Hold:   work,
			Rest:   random.OneOf(g, 0, work),
		})
		if c := &g.Callers[client-1]; !c.Shared {
			c.MinHold = random.OneOf(g, g.ttl/2, g.ttl/2, 3*g.ttl/2)
		}
	}

	for range 3 {
		g.Callers = append(g.Callers, CallerSpec{
			Call:  CallRevoke,
			Locks: []string{"a"},
			Slots: g.slotsOfLastKind(),
			Start: g.between(work/2, 2*g.ttl),
			Hold:  g.between(work, 2*g.ttl),
		})
	}
	g.Length = 5 * g.ttl
}

// unbrokenStream generates two clients that never leave the lock free. After a few seconds, a
// caller of the other kind arrives, usually a writer behind readers.
func (g *generator) unbrokenStream() {
	const hold, turns = 400 * ms, 17
	g.ttl = random.OneOf(g, 2*second, 10*second)
	g.atMostThreeMasters()
	g.addNearClients(3)

	readersFirst, writersFirst := []Kind{Reader, Writer}, []Kind{Writer, Reader}
	kinds := random.OneOf(g, readersFirst, readersFirst, readersFirst, writersFirst)
	streamKind, latecomerKind := kinds[0], kinds[1]
	g.kinds = []Kind{streamKind}
	for client := range 2 {
		g.addSteadyCaller(CallerSpec{
			Client: client,
			Call:   random.OneOf(g, CallAcquire, CallDo),
			Start:  time.Duration(client) * hold / 2,
			Again:  turns,
			Hold:   hold,
		})
	}

	g.kinds = []Kind{latecomerKind}
	g.addSteadyCaller(CallerSpec{Client: latecomer, Call: g.waitingCall(), Start: g.between(2*second, 3*second)})
	g.Length = turns * hold
}

// holdersStopExtending generates leases that are extended for a while, and then run out without a
// release. The next caller is usually in the holder's own client, where no master wakes it.
func (g *generator) holdersStopExtending() {
	g.ttl = random.OneOf(g, second, 2*second)
	g.atMostThreeMasters()
	g.addNearClients(2)

	holderKinds := []Kind{Writer, Writer, Reader} // each on a lock of its own
	for i, k := range holderKinds {
		lock := []string{strconv.Itoa(i)}
		holder := CallerSpec{
			Call:    random.OneOf(g, CallAcquire, CallTryAcquire),
			Locks:   lock,
			Hold:    g.between(g.ttl, 2*g.ttl),
			End:     Abandons,
			Extends: g.Percent(50),
		}
		if !holder.Extends {
			holder.AutoExtend = 2 * g.Clients[0].TTL
		}

		g.kinds = []Kind{k}
		g.addSteadyCaller(holder)
		g.kinds = []Kind{Writer}
		g.addSteadyCaller(CallerSpec{
			Client: random.OneOf(g, 0, 0, 0, 1),
			Call:   random.OneOf(g, CallAcquire, CallDo, CallLead),
			Locks:  lock,
			Start:  g.between(g.ttl/10, g.ttl),
		})
	}
	g.Length = 2*g.ttl + 2*g.Clients[0].TTL + 2*second
}

// deadlinesDuringOutage generates calls of all kinds that reach the same step together. An outage
// keeps them there, and their deadlines end them one after the other.
func (g *generator) deadlinesDuringOutage() {
	const start = 100 * ms
	g.ttl = random.OneOf(g, 2*second, 4*second)
	g.kinds = []Kind{Writer, Writer, Reader, TwoSlots}
	g.atMostThreeMasters()
	near := g.Percent(50)
	g.addClients(1, near) // the target of the outage

	ttl := g.Clients[target].TTL
	s := random.OneOf(g, Acquiring, Confirming, PlacingHold, PlacingHold, Extending, Releasing)
	if s == Confirming { // a token needs a confirmation if one master is ahead
		g.Masters[g.firstWrongClock()].Ahead = 3 * second
	}

	f := g.outageAt(s, random.OneOf(g, FaultPartition, FaultNoReplies, FaultStall, FaultRefuse))
	f.For = random.OneOf(g, ttl/2, ttl*5/4)
	f.Masters = g.subset(random.OneOf(g, len(g.Masters)/2+1, len(g.Masters)), g.allMasters())
	g.Faults = append(g.Faults, f)

	for i := range 6 { // each deadline is about half of the previous one
		c := CallerSpec{
			Call:     random.OneOf(g, CallTryAcquire, CallAcquire, CallDo, CallNamesLock),
			Start:    start,
			Deadline: g.between(ttl>>(i+1), ttl>>i),
			Hold:     ttl / 8,
		}
		switch s {
		case PlacingHold:
			c.MinHold = 3 * ttl
		case Extending:
			c.Extends, c.Hold = true, ttl
		}
		c = g.withRandomOptions(c)
		c.Locks = []string{strconv.Itoa(i)}
		g.Callers = append(g.Callers, c)
	}
	g.Length = 3*ttl + 3*second
}
