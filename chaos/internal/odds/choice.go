package odds

// The advice recommends the smallest setup that provides the required availability. It upgrades to
// Redlock only if the user specified the cost of a double run and the double runs that Redlock
// prevents would cost more than its servers.

// A choice is the recommended row and the cost comparison that led to it.
type choice struct {
	row     Row
	least   Row     // smallest setup with the required availability
	avoided float64 // double runs per year that Redlock prevents compared with least
	extra   float64 // additional yearly server cost of Redlock compared with least
	counted []Fault // faults included in the figures that the advice prints

	// A managed Redis provider may not allow the recommended settings.
	avoidedWithoutSettings float64
	needsSettings          bool // Redlock pays for itself unless the settings are applied
}

// minAvoidedPerYear is the smallest number of avoided double runs per year that is considered
// significant. Below it, the risks that the formulas ignore dominate.
const minAvoidedPerYear = 0.01

// choose returns the recommended setup. Without a cost per double run, n.Cost is 0, so Redlock is
// chosen only for availability.
func (n Numbers) choose() choice {
	least, upgrade := n.leastServers(), n.redlock()
	// The advice may replace the lease, and a longer one lets a holder work past a failover. The
	// choice must still be right after the user has followed that advice.
	n = n.withProposedLease(least)
	c := choice{
		row:     least,
		least:   least,
		counted: n.uncovered(least),
		extra:   n.price(upgrade) - n.price(least),
	}
	c.avoided = n.avoided(least, c.counted)
	pays := func(avoided float64) bool {
		return avoided >= minAvoidedPerYear && n.Cost*avoided > c.extra
	}
	switch {
	case pays(c.avoided):
		c.row = upgrade
	case least.Sentinel:
		all := n.compared(Restart, PowerLoss)
		c.avoidedWithoutSettings = n.avoided(SentinelRow(), all)
		if pays(c.avoidedWithoutSettings) {
			c.needsSettings = true
			c.counted = all
		}
	}
	return c
}

// chooseFor is like choose but assumes the given answer to the availability question.
func (n Numbers) chooseFor(answer GoOn) choice {
	n.GoOn = answer
	return n.choose()
}

// avoided returns how many more double runs per year the faults cause with r than with Redlock.
func (n Numbers) avoided(r Row, faults []Fault) (sum float64) {
	for _, f := range faults {
		sum += n.doubleRuns(r, f) - n.doubleRuns(n.redlock(), f)
	}
	return sum
}

// byCost reports whether the cost of a double run changed the choice.
func (c choice) byCost() bool { return c.row.Name != c.least.Name }

// leastServers returns the smallest setup that provides the required availability.
func (n Numbers) leastServers() Row {
	switch {
	case n.GoOn == AfterFailover:
		return minReplicasSentinel()
	case n.mustStayAvailable() && !n.lockIsOptional():
		return n.redlock()
	}
	return MastersRow(1)
}

// redlock returns the Redlock setup that the user would need.
func (n Numbers) redlock() Row {
	if n.GoOn == WithTwoDown {
		return MastersRow(5)
	}
	return MastersRow(3)
}

func (r Row) isRedlock() bool { return r.Masters > 1 }

func (n Numbers) mustStayAvailable() bool { return n.GoOn == WithOneDown || n.GoOn == WithTwoDown }

// lockIsOptional reports whether a job may run without the lock. A leader cannot, because holding
// the lock is what makes it the leader. Nor can a cron job started through "redlock run".
func (n Numbers) lockIsOptional() bool { return n.Data == NoDamage && n.Shape == Random }

// mayFailOpen reports whether the advice would be to work without the lock if the user required
// work to continue during an outage.
func (n Numbers) mayFailOpen() bool { return !n.chooseFor(WithOneDown).row.isRedlock() }

// failsOpen reports whether clients work without the lock while r's server is down.
func (n Numbers) failsOpen(r Row) bool {
	return n.mustStayAvailable() && n.lockIsOptional() && !r.isRedlock()
}

// uncovered returns the faults under which r differs from Redlock even with the recommended
// settings.
func (n Numbers) uncovered(r Row) []Fault {
	if restartIsFailover := r.Sentinel && n.Restart > n.DownAfter; restartIsFailover {
		return n.compared(Restart, PowerLoss)
	}
	return n.compared()
}

// compared returns the given faults plus those that no setting protects against. It omits clock
// jumps if only an upper bound is known for them, because the bound can be far too high, which
// would lead to recommending unnecessary servers.
func (n Numbers) compared(more ...Fault) []Fault {
	if !n.waitersMissClockJumps() {
		more = append(more, ClockJump)
	}
	return append([]Fault{Death, Cut}, more...)
}

// frequency returns how many times a year f occurs on each master. Unless the user specifies
// otherwise, clocks never jump and every other fault occurs once a year.
func (n Numbers) frequency(f Fault) float64 {
	if n.hasFrequency[f] || f == ClockJump {
		return n.PerYear[f]
	}
	return 1
}

// price returns the yearly cost of r's servers. Sentinel counts as free, because a user who already
// has failover pays nothing extra for it.
func (n Numbers) price(r Row) float64 {
	if r.Sentinel {
		return 0
	}
	return float64(r.Servers) * n.ServerCost
}

// doubleRuns returns the number of double runs that f causes per year across all lock names.
func (n Numbers) doubleRuns(r Row, f Fault) float64 {
	perFault := n.Risk(r, f).DoubleRuns
	if n.failsOpen(r) {
		perFault += n.model().withoutLock(f.downtime(n).Seconds())
	}
	return n.frequency(f) * f.targets(n, r) * float64(n.Names) * perFault
}

// withoutLock returns the expected number of double runs during a period, in seconds, when clients
// run every job they receive without locking. A job counts if it is a duplicate, or if another
// client starts a job before it finishes.
func (m model) withoutLock(period float64) float64 {
	return m.Rate * period * (m.Duplicates + chanceWithin(m.Rate*m.rivals/float64(m.Clients), m.work))
}
