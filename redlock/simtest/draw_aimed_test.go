package simtest

import (
	"slices"
	"strconv"
	"time"
)

// This file generates plans whose faults are aimed: they begin when a client sends a certain kind of
// request, called a step, rather than at a fixed time. A plan lists the clients, callers and faults of
// one simulated run. It has no expectations of its own, because the same checkers watch every run.
//
// A repeated value in a call of oneOf is more likely to be chosen. A caller belongs to client 0 and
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
	callers []callerPlan
	faults  []fault
}

// aimedSteps lists the steps to choose from. A step appears more often if recovering from a fault
// there is more complex.
var aimedSteps = []step{
	acquiring, acquiring, confirming, placingHold, placingHold, placingHold, extending, extending, extending,
	repairing, repairing, releasing, releasing, repeatingRelease, repeatingRelease, rollingBack,
	polling, polling, leaving, subscribing, subscribing, revoking,
}

// aimedFaults generates a plan that chooses a new step for each phase.
func (g *planGenerator) aimedFaults() {
	g.addThreeClients()
	for i := range phases {
		last := i == phases-1
		p := g.drawPhase(oneOf(g, aimedSteps...), last)
		g.addPhase(p, strconv.Itoa(i))
	}
}

// repeatedOutage generates a plan that repeats one phase. It exposes state that a client sets
// during its first outage and fails to reset.
func (g *planGenerator) repeatedOutage() {
	g.addThreeClients()
	const last = false // the target must survive the phase to repeat it
	p := g.drawPhase(oneOf(g, aimedSteps...), last)
	sameLock := g.percent(50)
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
func (g *planGenerator) outagesDuringOneHold() {
	const period = 30 * second // long enough for a client to recover from any outage
	g.addThreeClients()
	ttl := g.Clients[target].TTL

	outage := oneOf(g,
		faultDrop, faultDrop, faultBlackHole, faultReset, faultRefuse, faultRestart, faultStall, faultPartition)
	f := g.outageAt(extending, outage)
	f.Aim = nil // these outages begin at fixed times instead
	f.For = min(f.For, ttl/6)
	f.Clients = oneOf(g, []int{target}, []int{rival}, g.allClients(), g.allClients())
	fills := g.percent(60)
	if fills {
		g.Clients[target].Idle, g.Clients[target].GoRedis = 18, goRedisDefaults
	}

	for i := range phases {
		start := time.Duration(i) * period
		f.At = start + g.between(3*second, 6*second)
		g.Faults = append(g.Faults, f)
		if fills {
			g.Callers = append(g.Callers, callerPlan{
				Client: target,
				Call:   callFillPools,
				Locks:  []string{"none"},
				Start:  start,
			})
		}
	}

	g.addSteadyCaller(callerPlan{
		Client:     target,
		Call:       callAcquire,
		AutoExtend: noLimit,
		Hold:       phases*period + g.between(0, 4*second),
	})
	g.addSteadyCaller(callerPlan{Client: rival, Call: g.waitingCall(), Start: second})
	g.Length = phases*period + 10*second
}

// overtakenRequests generates requests that set a key long after their call has released it. The
// first release may be delayed as well. No rival holds the lock by then, so only another release
// can delete the key.
func (g *planGenerator) overtakenRequests() {
	g.ttl = 10 * second
	g.extras = 0
	g.addNearClients(1)
	g.Clients[0].Cold = false
	period := 2 * g.ttl

	// Each kind of lock gets two calls: first with a late acquire, and then with a late repair.
	kinds := []kind{writer, reader, maxSlots}
	for i, k := range slices.Repeat(kinds, 2) {
		g.kinds = []kind{k}
		hitsRepair := i >= len(kinds)
		g.addOvertakenCall(strconv.Itoa(i), time.Duration(i)*period+second, hitsRepair)
	}
	g.Length = time.Duration(len(g.Callers)) * period
}

// addOvertakenCall adds a call whose acquire, or else whose repair, arrives after its release.
func (g *planGenerator) addOvertakenCall(lock string, start time.Duration, hitsRepair bool) {
	timeout := g.Clients[target].timeout(g.ttl)
	minority := max((len(g.Masters)-1)/2, 1)
	masters := g.subset(oneOf(g, minority, len(g.Masters)), g.allMasters())
	late := fault{
		Kind:    faultLateRequests,
		At:      start,
		For:     oneOf(g, ms, 3*timeout, 4*timeout),
		Amount:  g.ttl / 2,
		Clients: []int{target},
		Masters: masters,
	}
	late.Aim = &aim{Client: target, Step: acquiring}

	c := callerPlan{
		Call:  callTryAcquire,
		Locks: []string{lock},
		Start: start + ms,
		Hold:  g.between(2*timeout, 3*timeout),
	}
	if hitsRepair { // the first extension finds that a master has lost the key
		late.Aim.Step, late.Masters = repairing, masters[:1]
		c.AutoExtend = noLimit
		c.Hold += g.ttl / 3
		g.Faults = append(g.Faults, fault{Kind: faultFlush, At: start + second, Masters: late.Masters})
	}

	g.Faults = append(g.Faults, late)
	g.addSteadyCaller(c)
}

// addThreeClients adds the target, the rival and the latecomer.
func (g *planGenerator) addThreeClients() {
	g.ttl = oneOf(g, 2*second, 4*second, 10*second, 10*second)
	if g.percent(75) {
		g.atMostThreeMasters()
	}
	g.addNearClients(3)
}

// addPhase adds a phase at the end of the plan. When the clients have recovered from its faults, the
// target takes the lock, and later waits for it.
func (g *planGenerator) addPhase(p phase, lock string) {
	const recovery = 7 * second
	start, ttl := g.Length, g.Clients[target].TTL
	var longestFault time.Duration
	for _, f := range p.faults {
		f.At += start
		g.Faults = append(g.Faults, f)
		longestFault = max(longestFault, f.For+f.Amount)
	}

	after := 4*ttl + longestFault + recovery
	afterRecovery := []callerPlan{
		{Client: target, Call: callTryAcquire, Start: after},
		{Client: rival, Call: callAcquire, Start: after + second, Hold: second},
		{Client: target, Call: callAcquire, Start: after + 3*second/2},
	}
	for _, c := range slices.Concat(p.callers, afterRecovery) {
		c.Start += start
		c.Locks = []string{lock}
		if c.Call == callAcquireAll {
			c.Locks = []string{lock, lock + " too"}
		}
		g.Callers = append(g.Callers, c)
	}
	g.Length += after + 7*second
}

// drawPhase generates a phase in which a fault hits step s. Only the last phase may stop the target.
func (g *planGenerator) drawPhase(s step, last bool) phase {
	const begin = 500 * ms // when the target calls; another client may hold the lock by then
	ttl := g.Clients[target].TTL
	targetCall := callerPlan{Client: target, Call: g.anyCall(), Start: begin, Hold: oneOf(g, 20*ms, ttl/4)}
	rivalCall := callerPlan{Client: rival, Call: g.waitingCall(), Start: begin + 10*ms, Hold: 20 * ms}
	lateCall := callerPlan{Client: latecomer, Call: callAcquire, Start: begin + 100*ms, Hold: 20 * ms}
	hit := g.aimAt(s, last)

	p := g.leadTargetTo(s, &targetCall, &rivalCall, &hit)
	g.addAimedFault(&p, hit, last)

	p.callers = append(p.callers, g.withRandomOptions(targetCall))
	needsRival := rivalCall.Start < begin || targetCall.MinHold > 0
	if needsRival || g.percent(60) {
		p.callers = append(p.callers, g.withRandomOptions(rivalCall))
	}
	if g.percent(40) {
		p.callers = append(p.callers, g.withRandomOptions(lateCall))
	}
	return p
}

// leadTargetTo adjusts both calls and the aimed fault, so that the target reaches step s. It returns a
// phase with any further callers and faults that this takes.
func (g *planGenerator) leadTargetTo(s step, targetCall, rivalCall *callerPlan, hit *fault) (p phase) {
	begin := targetCall.Start
	ttl := g.Clients[target].TTL
	timeout := g.Clients[target].timeout(ttl)
	missOneMaster := fault{
		Kind:    faultRefuse,
		At:      begin - ms,
		For:     timeout / 2,
		Clients: []int{target},
		Masters: g.subset(1, g.allMasters()),
	}

	switch s {
	case acquiring:
		if g.percent(50) { // after a wait
			targetCall.Call = g.waitingCall()
			rivalCall.Start = 0
			rivalCall.Hold = second
			hit.Aim.Skip = 1
		}
	case confirming: // a counter that is ahead of the others needs a confirmation
		g.Masters[g.firstWrongClock()].Ahead = 3 * second
		p.callers = []callerPlan{{Client: rival, Call: callTryAcquire, Start: 100 * ms}}
	case placingHold: // a minimum hold beyond the TTL needs an extension of its own
		targetCall.MinHold = 3 * ttl
		targetCall.Hold = oneOf(g, 20*ms, ttl/4, 2*ttl)
		targetCall.AutoExtend = oneOf(g, 0, 0, noLimit)
		targetCall.End = oneOf(g, releasesNormally, releasesNormally, cancelsHold)
		targetCall.Extends = targetCall.AutoExtend == 0 && targetCall.Hold > ttl
	case extending: // the work outlasts the TTL
		targetCall.Hold = 2 * ttl
		targetCall.Extends = g.percent(40)
		if !targetCall.Extends {
			targetCall.AutoExtend = noLimit
		}
		hit.Aim.Skip = g.intn(2)
	case repairing: // one master misses the acquire, so the target sets the key there later
		p.faults = []fault{missOneMaster}
		targetCall.Hold = oneOf(g, timeout*3/2, ttl)
		targetCall.AutoExtend = noLimit
	case releasing:
		targetCall.MinHold = oneOf(g, 0, 0, ttl, 3*ttl)
	case repeatingRelease: // an earlier outage hits the first release
		outage := oneOf(g,
			faultPartition, faultNoReplies, faultLateRequests, faultBlackHole, faultBlackHole, faultRefuse, faultRefuse)
		first := g.outageAt(releasing, outage)
		first.For = g.between(min(timeout, ttl/10), ttl/4)
		p.faults = []fault{first}
		targetCall.MinHold = oneOf(g, 0, ttl, 3*ttl)
		if hit.Masters != nil {
			hit.Masters = first.Masters
		}
	case rollingBack: // the attempt fails, because a majority replies too late
		first := g.outageAt(acquiring, faultNoReplies)
		first.For = timeout * 3 / 2
		first.Masters = g.subset(len(g.Masters)/2+1, g.allMasters())
		p.faults = []fault{first}
		targetCall.Call = oneOf(g, callTryAcquire, targetCall.Call)
	case polling, subscribing, leaving: // the rival takes the lock first, so the target must wait
		targetCall.Call = g.waitingCall()
		rivalCall.Start = 0
		rivalCall.Hold = oneOf(g, second, ttl, 2*ttl)
		rivalCall.AutoExtend = noLimit
		if s == polling {
			hit.Aim.Skip = g.intn(3)
		}
		if s == leaving {
			targetCall.MaxWait = rivalCall.Hold - begin - oneOf(g, 0, ms, 200*ms)
		}
	case revoking: // the target is an operator who revokes the rival's lock
		rivalCall.Start = 0
		rivalCall.Hold = 2 * ttl
		rivalCall.AutoExtend = noLimit
		*targetCall = callerPlan{Client: target, Call: callRevoke, Start: begin, Slots: g.slotsOfLastKind()}
	}
	return p
}

// addAimedFault adds hit to a phase, sometimes with further faults that complicate the recovery.
func (g *planGenerator) addAimedFault(p *phase, hit fault, last bool) {
	ttl := g.Clients[target].TTL
	timeout := g.Clients[target].timeout(ttl)
	isOutage := hit.Masters != nil

	if isOutage && g.percent(25) { // a request that fails at once takes another path
		hit.Kind = faultRefuse
		hit.For = g.between(ms, ttl/8)
		hit.Amount = 0
	}
	p.faults = append(p.faults, hit)

	if g.percent(25) { // the client allows more time while a master is slow, and has no master to spare
		p.faults = append(p.faults, fault{
			Kind:    faultSlowReplies,
			For:     ttl,
			Amount:  timeout * 6 / 10,
			Clients: []int{target},
			Masters: g.subset(1, g.allMasters()),
		})
		p.callers = append(p.callers, callerPlan{Client: target, Call: callTryAcquire})
	}

	if isOutage && g.percent(40) { // the caller gives up during the outage
		during := *hit.Aim
		during.After = g.between(ms, 3*timeout)
		kind := faultCancel
		if last {
			kind = oneOf(g, faultCancel, faultClose, faultClose)
		}
		p.faults = append(p.faults, fault{Kind: kind, Clients: []int{target}, Aim: &during})
	}
}

// withRandomOptions gives a caller a random kind and options, without adding it to the plan.
func (g *planGenerator) withRandomOptions(c callerPlan) callerPlan {
	if c.Call == callRevoke {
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
func (g *planGenerator) firstWrongClock() int {
	return max(slices.IndexFunc(g.Masters, func(c clockPlan) bool { return c.Ahead != 0 }), 0)
}

// aimAt returns a random fault that is triggered by step s.
func (g *planGenerator) aimAt(s step, mayEndTarget bool) fault {
	outage := oneOf(g,
		faultPartition, faultPartition, faultRefuse, faultNoReplies, faultSlowReplies, faultLateRequests,
		faultDrop, faultBlackHole, faultReset, faultStall, faultRestart)
	f := g.outageAt(s, outage)
	f.Aim.Ran = g.percent(40)

	switch {
	case mayEndTarget && g.percent(40):
		return fault{Kind: oneOf(g, faultClose, faultClose, faultCrash, faultVanish), Clients: f.Clients, Aim: f.Aim}
	case g.percent(15):
		return fault{Kind: faultCancel, Clients: f.Clients, Aim: f.Aim}
	}
	return f
}

// outageAt returns an outage of one master, of a bare majority or of all. It is usually so short
// that the guarantees on extensions and on leftover keys apply.
func (g *planGenerator) outageAt(s step, kind faultKind) fault {
	n := len(g.Masters)
	ttl := g.Clients[target].TTL
	timeout := g.Clients[target].timeout(ttl)
	f := fault{Kind: kind, Aim: &aim{Client: target, Step: s}, Clients: []int{target}}
	f.Masters = g.subset(oneOf(g, 1, n/2+1, n, n), g.allMasters())

	if !f.effect().instant {
		shortest := min(timeout, ttl/10)
		f.For = oneOf(g, g.between(shortest, ttl/6), g.between(shortest, ttl/6), g.between(ttl/4, ttl*3/4), ttl*5/4)
	}
	if kind == faultSlowReplies || kind == faultLateRequests {
		f.For = oneOf(g, ms, f.For)
		f.Amount = oneOf(g, timeout*12/10, 3*timeout)
	}
	if kind == faultLateRequests && g.percent(50) { // the request arrives after the release that was meant to follow it
		f.For = oneOf(g, ms, 3*timeout, 3*timeout)
		f.Amount = ttl / 2
	}
	return f
}
