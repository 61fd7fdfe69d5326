package odds

import (
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// leaseFor proposes a lease for the chosen setup. In the rare case that this lease would change
// the choice, it proposes the one with which the setups were compared.
func (n Numbers) leaseFor(c choice) (lease time.Duration, text string) {
	if n.withProposedLease(c.row).choose().row.Name != c.row.Name {
		return n.proposeLease(c.least)
	}
	return n.proposeLease(c.row)
}

func (n Numbers) withProposedLease(r Row) Numbers {
	n.Lease, _ = n.proposeLease(r)
	return n
}

// proposeLease returns a better lease and an explanation if n.Lease causes a problem that no choice
// of servers can solve. Otherwise it returns n.Lease and an empty string.
func (n Numbers) proposeLease(r Row) (lease time.Duration, text string) {
	const (
		raise = "Raise the lease from %s to %s, so that it outlasts %s of %s. A dead holder then blocks others for up to %[2]s."
		lower = "Lower the lease from %s to %s, because a dead holder blocks others until it expires."
	)
	var failover time.Duration
	if r.Sentinel {
		failover = n.failover()
	}
	given := Duration(n.Lease)
	better := n.leaseThatOutlasts(max(n.Pause, failover))
	pauseEndsLease := n.pauseIsGiven() &&
		n.Risk(MastersRow(1), Pause).DoubleRuns > 0 &&
		n.leaseThatOutlasts(n.Pause) > n.Lease
	failoverEndsLease := n.needsExtensions() && n.Lease < gapsPerLease*failover
	switch {
	case pauseEndsLease && (!failoverEndsLease || n.Pause > failover):
		better = n.leaseThatOutlasts(n.Pause)
		pause := "a pause"
		if n.Pause == Defaults().Pause {
			pause = "an assumed pause"
		}
		return better, fmt.Sprintf(raise, given, Duration(better), pause, Duration(n.Pause))
	case failoverEndsLease:
		better = n.leaseThatOutlasts(failover)
		return better, fmt.Sprintf(raise, given, Duration(better), "a failover", roughly(failover))
	case n.waits() && n.Shape != Cron && n.Lease >= farTooLong*better:
		return better, fmt.Sprintf(lower, given, Duration(better))
	}
	return n.Lease, ""
}

// farTooLong is the factor by which a lease must exceed the proposed one before the advice suggests
// lowering it.
const farTooLong = 5

// pauseIsGiven reports whether the user expects pauses. The default pause is merely an example that
// outlasts the default lease; it implies nothing about the user's machines.
func (n Numbers) pauseIsGiven() bool {
	if n.hasFrequency[Pause] {
		return n.PerYear[Pause] > 0
	}
	return n.Pause != Defaults().Pause
}

// needsExtensions reports whether a job runs long enough that it may fail if the holder cannot
// extend the lease. Just before an extension, two thirds of the lease remain.
func (n Numbers) needsExtensions() bool { return n.hold() > n.Lease*2/3 }

// gapsPerLease is the factor by which a lease must exceed a gap during which it cannot be extended.
// Up to a third of the lease has already elapsed when the gap begins, and the redlock command
// reserves the last quarter for terminating the job. That leaves 5/12 of the lease, and 12/5 rounds
// up to 3.
const gapsPerLease = 3

// leaseThatOutlasts returns a lease long enough to survive the given gap in extensions. It is at
// least the default TTL, and at least twice the minimum that the round trip requires.
func (n Numbers) leaseThatOutlasts(gap time.Duration) time.Duration {
	return roundUp(max(gapsPerLease*gap, 2*minTripsPerLease*n.RoundTrip, redlock.DefaultTTL))
}
