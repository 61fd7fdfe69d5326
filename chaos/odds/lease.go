package odds

import (
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// aboutLease proposes another lease if the given one causes a problem that no server solves.
func (n Numbers) aboutLease() string {
	const (
		raise = "Raise the lease from %s to %s, because %s of %s can make the holder lose its lock. A dead holder then blocks the lock longer."
		lower = "Lower the lease from %s to %s, because a dead holder blocks the lock that long, and a live holder extends it anyway."
	)
	given, better := Duration(n.Lease), n.leaseThatOutlasts(max(n.Pause, n.failoverToSurvive()))
	switch {
	case n.pauseIsGiven() && n.Risk(MastersRow(1), Pause).DoubleRuns > 0 && better > n.Lease:
		return fmt.Sprintf(raise, given, Duration(better), "a pause", Duration(n.Pause))
	case n.failoverToSurvive() > n.leastLeft():
		return fmt.Sprintf(raise, given, Duration(n.leaseThatOutlasts(n.failover())), "a failover", roughly(n.failover()))
	case n.waits() && n.Shape != Cron && n.Lease >= farTooLong*better:
		return fmt.Sprintf(lower, given, Duration(better))
	}
	return ""
}

// farTooLong is the factor by which a lease must exceed the proposed one before the advice objects.
const farTooLong = 5

// pauseIsGiven reports whether the team expects pauses. The default pause is only an example that
// outlasts the default lease, and says nothing about the team's machines.
func (n Numbers) pauseIsGiven() bool {
	if n.hasFrequency[Pause] {
		return n.PerYear[Pause] > 0
	}
	return n.Pause != Defaults().Pause
}

// failoverToSurvive returns how long a failover keeps a holder from extending, if that matters.
func (n Numbers) failoverToSurvive() time.Duration {
	if !n.choose().row.Sentinel || n.hold() <= n.leastLeft() {
		return 0
	}
	return n.failover()
}

// leastLeft returns what remains of the lease just before the holder extends it.
func (n Numbers) leastLeft() time.Duration { return n.Lease * 2 / 3 }

// leaseThatOutlasts returns a lease that survives a time without extensions, with room to spare.
func (n Numbers) leaseThatOutlasts(gap time.Duration) time.Duration {
	return roundUp(max(2*gap, 2*minTripsPerLease*n.RoundTrip, redlock.DefaultTTL))
}
