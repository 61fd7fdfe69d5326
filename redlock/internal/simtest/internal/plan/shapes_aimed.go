package plan

import (
	"slices"
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/random"
)

// This file generates plans whose faults are aimed: they begin when a client sends a certain kind of
// request, called a step, rather than at a fixed time. A plan lists the clients, callers and faults of
// one simulated run. It has no expectations of its own, because the same checkers watch every run.
//
// A repeated value in a call of OneOf is more likely to be chosen. A caller belongs to client 0 and
// takes the lock "a", unless it says otherwise. Its Hold is how long it works under the lock, and it
// is steady if no random option cuts its call or its lock short. g.kinds lists the kinds of lock that
// new callers choose from, and g.extras is the chance, in percent, of each unusual option.

// Most plans in this file have three phases. In each phase, a few calls lead one client, the
// target, to a step, and a fault hits that step. The same clients take part in all phases.
const phases = 3

// The numbers of the clients.
const (
	target    = 0 // the faults are aimed at its requests
	rival     = 1 // competes for the same lock
	latecomer = 2 // sometimes asks for the lock after both
)

// A phase has callers and faults. Their times count from its start.
type phase struct {
	callers []CallerSpec
	faults  []Fault
}

// aimedSteps lists the steps to choose from. A step appears more often if recovering from a fault
// there is more complex.
var aimedSteps = []Step{
	Acquiring, Acquiring, Confirming, PlacingHold, PlacingHold, PlacingHold, Extending, Extending, Extending,
	Repairing, Repairing, Releasing, Releasing, RepeatingRelease, RepeatingRelease, RollingBack,
	Polling, Polling, Leaving, Subscribing, Subscribing, Revoking,
}

// aimedFaults generates a plan that chooses a new step for each phase.
func (g *generator) aimedFaults() {
	g.addThreeClients()
	for i := range phases {
		last := i == phases-1
		p := g.drawPhase(random.OneOf(g, aimedSteps...), last)
		g.addPhase(p, strconv.Itoa(i))
	}
}

// repeatedOutage generates a plan that repeats one phase. It exposes state that a client sets
// during its first outage and fails to reset.
func (g *generator) repeatedOutage() {
	g.addThreeClients()
	const last = false // the target must survive the phase to repeat it
	p := g.drawPhase(random.OneOf(g, aimedSteps...), last)
	sameLock := g.Percent(50)
	for i := range phases {
		lock := strconv.Itoa(i)
		if sameLock {
			lock = "0"
		}
		g.addPhase(p, lock)
	}
}

// outagesDuringOneHold generates a holder and a waiter that both live through three equal outages. The
// application may fill its pools before each one, so that there are idle connections to lose.
func (g *generator) outagesDuringOneHold() {
	const period = 30 * second // long enough for a client to recover from any outage
	g.addThreeClients()
	ttl := g.Clients[target].TTL

	outage := random.OneOf(g,
		FaultDrop, FaultDrop, FaultBlackHole, FaultReset, FaultRefuse, FaultRestart, FaultStall, FaultPartition)
	f := g.outageAt(Extending, outage)
	f.Aim = nil // these outages begin at fixed times instead
	f.For = min(f.For, ttl/6)
	f.Clients = random.OneOf(g, []int{target}, []int{rival}, g.allClients(), g.allClients())
	fills := g.Percent(60)
	if fills {
		g.Clients[target].Idle, g.Clients[target].GoRedis = 18, GoRedisDefaults
	}

	for i := range phases {
		start := time.Duration(i) * period
		f.At = start + g.between(3*second, 6*second)
		g.Faults = append(g.Faults, f)
		if fills {
			g.Callers = append(g.Callers, CallerSpec{
				Client: target,
				Call:   CallFillPools,
				Locks:  []string{"none"},
				Start:  start,
			})
		}
	}

	g.addSteadyCaller(CallerSpec{
		Client:     target,
		Call:       CallAcquire,
		AutoExtend: noLimit,
		Hold:       phases*period + g.between(0, 4*second),
	})
	g.addSteadyCaller(CallerSpec{Client: rival, Call: g.waitingCall(), Start: second})
	g.Length = phases*period + 10*second
}

// overtakenRequests generates requests that set a key long after their call has released it. The
// first release may be delayed as well. No rival holds the lock by then, so only another release
// can delete the key.
func (g *generator) overtakenRequests() {
	g.ttl = 10 * second
	g.extras = 0
	g.addNearClients(1)
	g.Clients[0].Cold = false
	period := 2 * g.ttl

	// Each kind of lock gets two calls: first with a late acquire, and then with a late repair.
	kinds := []Kind{Writer, Reader, MaxSlots}
	for i, k := range slices.Repeat(kinds, 2) {
		g.kinds = []Kind{k}
		hitsRepair := i >= len(kinds)
		g.addOvertakenCall(strconv.Itoa(i), time.Duration(i)*period+second, hitsRepair)
	}
	g.Length = time.Duration(len(g.Callers)) * period
}

// addOvertakenCall adds a call whose acquire, or else whose repair, arrives after its release.
func (g *generator) addOvertakenCall(lock string, start time.Duration, hitsRepair bool) {
	timeout := g.Clients[target].TimeoutFor(g.ttl)
	minority := max((len(g.Masters)-1)/2, 1)
	masters := g.subset(random.OneOf(g, minority, len(g.Masters)), g.allMasters())
	late := Fault{
		Kind:    FaultLateRequests,
		At:      start,
		For:     random.OneOf(g, ms, 3*timeout, 4*timeout),
		Amount:  g.ttl / 2,
		Clients: []int{target},
		Masters: masters,
	}
	late.Aim = &Aim{Client: target, Step: Acquiring}

	c := CallerSpec{
		Call:  CallTryAcquire,
		Locks: []string{lock},
		Start: start + ms,
		Hold:  g.between(2*timeout, 3*timeout),
	}
	if hitsRepair { // the first extension finds that a master has lost the key
		late.Aim.Step, late.Masters = Repairing, masters[:1]
		c.AutoExtend = noLimit
		c.Hold += g.ttl / 3
		g.Faults = append(g.Faults, Fault{Kind: FaultFlush, At: start + second, Masters: late.Masters})
	}

	g.Faults = append(g.Faults, late)
	g.addSteadyCaller(c)
}

// addThreeClients adds the target, the rival and the latecomer.
func (g *generator) addThreeClients() {
	g.ttl = random.OneOf(g, 2*second, 4*second, 10*second, 10*second)
	if g.Percent(75) {
		g.atMostThreeMasters()
	}
	g.addNearClients(3)
}

// addPhase adds a phase at the end of the plan. When the clients have recovered from its faults, the
// target takes the lock, and later waits for it.
func (g *generator) addPhase(p phase, lock string) {
	const recovery = 7 * second
	start, ttl := g.Length, g.Clients[target].TTL
	var longestFault time.Duration
	for _, f := range p.faults {
		f.At += start
		g.Faults = append(g.Faults, f)
		longestFault = max(longestFault, f.For+f.Amount)
	}

	after := 4*ttl + longestFault + recovery
	afterRecovery := []CallerSpec{
		{Client: target, Call: CallTryAcquire, Start: after},
		{Client: rival, Call: CallAcquire, Start: after + second, Hold: second},
		{Client: target, Call: CallAcquire, Start: after + 3*second/2},
	}
	for _, c := range slices.Concat(p.callers, afterRecovery) {
		c.Start += start
		c.Locks = []string{lock}
		if c.Call == CallAcquireAll {
			c.Locks = []string{lock, lock + " too"}
		}
		g.Callers = append(g.Callers, c)
	}
	g.Length += after + 7*second
}

// drawPhase generates a phase in which a fault hits step s. Only the last phase may stop the target.
func (g *generator) drawPhase(s Step, last bool) phase {
	const begin = 500 * ms // when the target calls; another client may hold the lock by then
	ttl := g.Clients[target].TTL
	targetCall := CallerSpec{Client: target, Call: g.anyCall(), Start: begin, Hold: random.OneOf(g, 20*ms, ttl/4)}
	rivalCall := CallerSpec{Client: rival, Call: g.waitingCall(), Start: begin + 10*ms, Hold: 20 * ms}
	lateCall := CallerSpec{Client: latecomer, Call: CallAcquire, Start: begin + 100*ms, Hold: 20 * ms}
	hit := g.aimAt(s, last)

	p := g.leadTargetTo(s, &targetCall, &rivalCall, &hit)
	g.addAimedFault(&p, hit, last)

	p.callers = append(p.callers, g.withRandomOptions(targetCall))
	needsRival := rivalCall.Start < begin || targetCall.MinHold > 0
	if needsRival || g.Percent(60) {
		p.callers = append(p.callers, g.withRandomOptions(rivalCall))
	}
	if g.Percent(40) {
		p.callers = append(p.callers, g.withRandomOptions(lateCall))
	}
	return p
}

// leadTargetTo adjusts both calls and the aimed fault, so that the target reaches step s. It returns a
// phase with any further callers and faults that this takes.
func (g *generator) leadTargetTo(s Step, targetCall, rivalCall *CallerSpec, hit *Fault) (p phase) {
	begin := targetCall.Start
	ttl := g.Clients[target].TTL
	timeout := g.Clients[target].TimeoutFor(ttl)
	missOneMaster := Fault{
		Kind:    FaultRefuse,
		At:      begin - ms,
		For:     timeout / 2,
		Clients: []int{target},
		Masters: g.subset(1, g.allMasters()),
	}

	switch s {
	case Acquiring:
		if g.Percent(50) { // after a wait
			targetCall.Call = g.waitingCall()
			rivalCall.Start = 0
			rivalCall.Hold = second
			hit.Aim.Skip = 1
		}
	case Confirming: // a counter that is ahead of the others needs a confirmation
		g.Masters[g.firstWrongClock()].Ahead = 3 * second
		p.callers = []CallerSpec{{Client: rival, Call: CallTryAcquire, Start: 100 * ms}}
	case PlacingHold: // a minimum hold beyond the TTL needs an extension of its own
		targetCall.MinHold = 3 * ttl
		targetCall.Hold = random.OneOf(g, 20*ms, ttl/4, 2*ttl)
		targetCall.AutoExtend = random.OneOf(g, 0, 0, noLimit)
		targetCall.End = random.OneOf(g, ReleasesNormally, ReleasesNormally, CancelsHold)
		targetCall.Extends = targetCall.AutoExtend == 0 && targetCall.Hold > ttl
	case Extending: // the work outlasts the TTL
		targetCall.Hold = 2 * ttl
		targetCall.Extends = g.Percent(40)
		if !targetCall.Extends {
			targetCall.AutoExtend = noLimit
		}
		hit.Aim.Skip = g.IntN(2)
	case Repairing: // one master misses the acquire, so the target sets the key there later
		p.faults = []Fault{missOneMaster}
		targetCall.Hold = random.OneOf(g, timeout*3/2, ttl)
		targetCall.AutoExtend = noLimit
	case Releasing:
		targetCall.MinHold = random.OneOf(g, 0, 0, ttl, 3*ttl)
	case RepeatingRelease: // an earlier outage hits the first release
		outage := random.OneOf(g,
			FaultPartition, FaultNoReplies, FaultLateRequests, FaultBlackHole, FaultBlackHole, FaultRefuse, FaultRefuse)
		first := g.outageAt(Releasing, outage)
		first.For = g.between(min(timeout, ttl/10), ttl/4)
		p.faults = []Fault{first}
		targetCall.MinHold = random.OneOf(g, 0, ttl, 3*ttl)
		if hit.Masters != nil {
			hit.Masters = first.Masters
		}
	case RollingBack: // the attempt fails, because a majority replies too late
		first := g.outageAt(Acquiring, FaultNoReplies)
		first.For = timeout * 3 / 2
		first.Masters = g.subset(len(g.Masters)/2+1, g.allMasters())
		p.faults = []Fault{first}
		targetCall.Call = random.OneOf(g, CallTryAcquire, targetCall.Call)
	case Polling, Subscribing, Leaving: // the rival takes the lock first, so the target must wait
		targetCall.Call = g.waitingCall()
		rivalCall.Start = 0
		rivalCall.Hold = random.OneOf(g, second, ttl, 2*ttl)
		rivalCall.AutoExtend = noLimit
		if s == Polling {
			hit.Aim.Skip = g.IntN(3)
		}
		if s == Leaving {
			targetCall.MaxWait = rivalCall.Hold - begin - random.OneOf(g, 0, ms, 200*ms)
		}
	case Revoking: // the target is an operator who revokes the rival's lock
		rivalCall.Start = 0
		rivalCall.Hold = 2 * ttl
		rivalCall.AutoExtend = noLimit
		*targetCall = CallerSpec{Client: target, Call: CallRevoke, Start: begin, Slots: g.slotsOfLastKind()}
	}
	return p
}

// addAimedFault adds hit to a phase, sometimes with further faults that complicate the recovery.
func (g *generator) addAimedFault(p *phase, hit Fault, last bool) {
	ttl := g.Clients[target].TTL
	timeout := g.Clients[target].TimeoutFor(ttl)
	isOutage := hit.Masters != nil

	if isOutage && g.Percent(25) { // a request that fails at once takes another path
		hit.Kind = FaultRefuse
		hit.For = g.between(ms, ttl/8)
		hit.Amount = 0
	}
	p.faults = append(p.faults, hit)

	if g.Percent(25) { // the client allows more time while a master is slow, and has no master to spare
		p.faults = append(p.faults, Fault{
			Kind:    FaultSlowReplies,
			For:     ttl,
			Amount:  timeout * 6 / 10,
			Clients: []int{target},
			Masters: g.subset(1, g.allMasters()),
		})
		p.callers = append(p.callers, CallerSpec{Client: target, Call: CallTryAcquire})
	}

	if isOutage && g.Percent(40) { // the caller gives up during the outage
		during := *hit.Aim
		during.After = g.between(ms, 3*timeout)
		kind := FaultCancel
		if last {
			kind = random.OneOf(g, FaultCancel, FaultClose, FaultClose)
		}
		p.faults = append(p.faults, Fault{Kind: kind, Clients: []int{target}, Aim: &during})
	}
}

// withRandomOptions gives a caller a random kind and options, without adding it to the plan.
func (g *generator) withRandomOptions(c CallerSpec) CallerSpec {
	if c.Call == CallRevoke {
		return c
	}

	// Let addSteadyCaller choose the options, and then take the caller back out of the plan.
	g.addSteadyCaller(c)
	last := len(g.Callers) - 1
	c, g.Callers = g.Callers[last], g.Callers[:last]
	if c.MinHold > 0 { // a reader cannot have a minimum hold
		c.Shared, c.OneEntry = false, false
	}
	return c
}

// firstWrongClock returns a master whose clock is wrong, or master 0.
func (g *generator) firstWrongClock() int {
	return max(slices.IndexFunc(g.Masters, func(c ClockSpec) bool { return c.Ahead != 0 }), 0)
}

// aimAt returns a random fault that is triggered by step s.
func (g *generator) aimAt(s Step, mayEndTarget bool) Fault {
	outage := random.OneOf(g,
		FaultPartition, FaultPartition, FaultRefuse, FaultNoReplies, FaultSlowReplies, FaultLateRequests,
		FaultDrop, FaultBlackHole, FaultReset, FaultStall, FaultRestart)
	f := g.outageAt(s, outage)
	f.Aim.Ran = g.Percent(40)

	switch {
	case mayEndTarget && g.Percent(40):
		ending := random.OneOf(g, FaultClose, FaultClose, FaultCrash, FaultVanish)
		return Fault{Kind: ending, Clients: f.Clients, Aim: f.Aim}
	case g.Percent(15):
		return Fault{Kind: FaultCancel, Clients: f.Clients, Aim: f.Aim}
	}
	return f
}

// outageAt returns an outage of one master, of a bare majority or of all. It is usually so short
// that the guarantees on extensions and on leftover keys apply.
func (g *generator) outageAt(s Step, kind FaultKind) Fault {
	n := len(g.Masters)
	ttl := g.Clients[target].TTL
	timeout := g.Clients[target].TimeoutFor(ttl)
	f := Fault{Kind: kind, Aim: &Aim{Client: target, Step: s}, Clients: []int{target}}
	f.Masters = g.subset(random.OneOf(g, 1, n/2+1, n, n), g.allMasters())

	if !f.IsInstant() {
		shortest := min(timeout, ttl/10)
		f.For = random.OneOf(g,
			g.between(shortest, ttl/6), g.between(shortest, ttl/6), g.between(ttl/4, ttl*3/4), ttl*5/4)
	}
	if kind == FaultSlowReplies || kind == FaultLateRequests {
		f.For = random.OneOf(g, ms, f.For)
		f.Amount = random.OneOf(g, timeout*12/10, 3*timeout)
	}
	if kind == FaultLateRequests && g.Percent(50) { // the request arrives after the release that was meant to follow it
		f.For = random.OneOf(g, ms, 3*timeout, 3*timeout)
		f.Amount = ttl / 2
	}
	return f
}
