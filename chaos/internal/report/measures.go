package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos/internal/check/figures"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
)

const unmeasured = figures.Unmeasured

// maxDown is the largest number of masters that the harness stops.
const maxDown = 3

func (r Results) measuresOf(scheme string) figures.Measures {
	i := slices.IndexFunc(r.Measures, func(m figures.Measures) bool { return m.Scheme == scheme })
	if i < 0 {
		return figures.Measures{}
	}
	return r.Measures[i]
}

// availabilityTable returns a table of each scheme's successful attempts while masters were down.
func (r Results) availabilityTable() [][]string {
	head := []string{"lock", "servers"}
	for n := range maxDown + 1 {
		head = append(head, fmt.Sprintf("attempts granted with %d down", n))
	}
	table := [][]string{append(head, "time without a lock")}
	for _, m := range r.Measures {
		row := []string{m.Scheme, r.servers(m.Scheme)}
		for n := range maxDown + 1 {
			text := m.WithDown(n).String()
			if len(m.Down) > 0 && n >= len(m.Down) {
				text = "–" // the scheme does not have that many masters
			}
			row = append(row, text)
		}
		table = append(table, append(row, timeWithoutLock(m)))
	}
	return table
}

// availabilityAbout explains the availability table.
const availabilityAbout = "The harness killed servers and counted how many attempts still got the lock. The last column is one measurement of " +
	"the time to the next grant after the leader (with Redis, the first master) was killed."

// failoverAbout explains the kinds of time that appear in the availability table's last column.
func (r Results) failoverAbout() string {
	hasSentinels := func(m figures.Measures) bool { return len(m.Sentinel) > 0 }
	omitsDetection := func(m figures.Measures) bool { return !hasSentinels(m) && m.OmitsDetection() }
	return english.Sentences("One Redis grants no lock until a replica replaces it.",
		textIf(slices.ContainsFunc(r.Measures, hasSentinels),
			`The times with "Sentinel" come from three real Sentinels, whose default for down-after-milliseconds is 30000.`),
		textIf(slices.ContainsFunc(r.Measures, omitsDetection),
			`For "detection +", the harness promoted a replica immediately, so add the time that your system needs to detect a failure.`))
}

// clusterSizeNote explains that the consensus systems tolerated fewer failures than Redlock only
// because they had fewer servers. It returns "" if the run measured no three-member cluster.
func (r Results) clusterSizeNote() string {
	var systems []string
	for _, l := range r.Locks {
		usesConsensus := l.System == "etcd" || l.System == "zookeeper"
		measured := len(r.measuresOf(l.Name).Down) > 0
		if usesConsensus && measured && l.Servers == 3 {
			systems = appendUnique(systems, r.system(l.Name))
		}
	}
	if len(systems) == 0 {
		return ""
	}
	return english.List(systems) + " ran with three members, which tolerate one failure. " +
		"Five members tolerate two failures, just as five Redlock masters do."
}

// timeWithoutLock formats how long the lock was unavailable during a failover. A time that excludes
// failure detection is always labeled as such.
func timeWithoutLock(m figures.Measures) string {
	var behindSentinel []string
	for _, f := range m.Sentinel {
		behindSentinel = append(behindSentinel, f.String())
	}
	switch {
	case len(behindSentinel) > 0:
		return "Sentinel: " + strings.Join(behindSentinel, "; ")
	case m.OmitsDetection():
		return fmt.Sprintf("detection + %.0f ms", m.FailoverMS)
	case m.FailoverMS > 0:
		return fmt.Sprintf("%.0f ms", m.FailoverMS)
	}
	return unmeasured
}

// plainLock is the baseline scheme for comparisons, a plain SET NX lock on one Redis.
const plainLock = "single"

// costTable returns the cost of an acquisition for each scheme, in round trips and in time.
func (r Results) costTable() [][]string {
	head := []string{"lock", "round trips to acquire"}
	for _, l := range r.measuresOf(plainLock).Latency {
		head = append(head, fmt.Sprintf("time at +%.0f ms", l.RoundTripMS))
	}
	throughput := len(r.Locks) == 0 // not measured for external locks
	if throughput {
		head = append(head, "locks/s with 16 callers")
	}
	table := [][]string{head}
	for _, m := range r.Measures {
		row := []string{m.Scheme, m.RoundTrips()}
		for _, l := range m.Latency {
			row = append(row, l.AcquireMS.Text(2, " ms"))
		}
		// Pad the missing latencies, which follow the columns for the name and the round trips.
		for len(row) < 2+len(r.measuresOf(plainLock).Latency) {
			row = append(row, unmeasured)
		}
		if throughput {
			row = append(row, m.PairsPerS.Text(0, ""))
		}
		table = append(table, row)
	}
	return table
}
