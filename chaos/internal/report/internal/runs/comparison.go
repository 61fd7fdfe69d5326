package runs

import (
	"slices"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check/figures"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
)

// Comparison returns a made-up run that compares our locks with those of other libraries and
// systems.
func Comparison() report.Results {
	r, _ := Smallest()
	r.Cells, r.Table = nil, nil
	r.Locks = []report.Lock{
		{Name: "redsync", Like: []string{fiveMasters}, System: "redis", Servers: 5},
		{Name: "redislock", Like: []string{"single"}, System: "redis", Servers: 1},
		{Name: "rueidislock", Like: []string{"single"}, System: "redis", Servers: 1},
		{Name: "redisson", Like: []string{"single"}, System: "redis", Servers: 1},
		{Name: "etcd", Like: []string{fiveMasters}, System: "etcd", Version: "etcd 3.7.4", Servers: 3},
		{Name: "zookeeper", Like: []string{fiveMasters}, System: "zookeeper", Servers: 3},
		{Name: "postgres-row", Like: []string{"single"}, System: "postgres", Version: "PostgreSQL 15.18", Servers: 1},
		{Name: "postgres-advisory", Like: []string{"single"}, System: "postgres", Version: "PostgreSQL 15.18", Servers: 1},
	}

	schemes := []string{noLock, "single", oneMaster, fiveMasters}
	for _, l := range r.Locks {
		schemes = append(schemes, l.Name)
		r.Measures = append(r.Measures, madeUpMeasures(l))
	}
	r.Cells = comparisonCells(schemes)
	return r
}

// madeUpMeasures returns measurements of a lock that is available while most of its servers are up.
func madeUpMeasures(l report.Lock) figures.Measures {
	acquire := map[string]float64{"etcd": 2.3, "zookeeper": 3.5, "postgres-row": .5}
	failover := map[string]float64{"etcd": 1204, "zookeeper": 1390, "redsync": 60}
	m := figures.Measures{
		Scheme:       l.Name,
		AcquireP50MS: acquire[l.Name],
		FailoverMS:   failover[l.Name],
		Latency: []figures.Latency{
			{RoundTripMS: 0, AcquireMS: figures.Sample{Median: acquire[l.Name], Noise: .1}},
			{RoundTripMS: 10, AcquireMS: figures.Sample{Median: acquire[l.Name] + 20, Noise: .2}},
		},
	}
	for down := range l.Servers + 1 {
		availability := figures.Availability{Granted: 5, Tried: 5}
		if majorityIsDown := 2*down > l.Servers; majorityIsDown {
			availability.Granted = 0
		}
		m.Down = append(m.Down, availability)
	}
	return m
}

// cannotRun takes the place of a guard if a lock cannot run a scenario.
const cannotRun chaos.Guard = "impossible"

// A comparisonRow is the made-up result of one scenario.
type comparisonRow struct {
	fault string
	needs locksByGuard
	why   string // why the scenario is impossible for some locks
}

// locksByGuard lists each lock under the weakest guard with which it holds. A lock that is not
// listed did not run.
type locksByGuard map[chaos.Guard][]string

func (l locksByGuard) guardOf(lock string) (guard chaos.Guard, ran bool) {
	for guard, locks := range l {
		if slices.Contains(locks, lock) {
			return guard, true
		}
	}
	return "", false
}

// comparisonRows returns the results of Comparison.
func comparisonRows() []comparisonRow {
	ours := []string{plainLock, oneMaster, fiveMasters}
	redisLibraries := []string{"redsync", "redislock", "rueidislock", "redisson"}
	withTokens := slices.Concat(ours, []string{"etcd", "zookeeper", "postgres-row"})
	withoutLease := []string{"postgres-advisory"}
	afterExpiry := func(fencing chaos.Guard) locksByGuard {
		return locksByGuard{fencing: withTokens, chaos.GuardCAS: redisLibraries, cannotRun: withoutLease}
	}

	return []comparisonRow{
		{fault: "gc-pause", needs: afterExpiry(chaos.GuardWrites), why: "the lock has no lease"},
		{fault: "delayed-write", needs: afterExpiry(chaos.GuardWrites), why: "the lock has no lease"},
		{fault: "gc-pause-before-write-of-2", needs: afterExpiry(chaos.GuardReadsWrites), why: "the lock has no lease"},
		{fault: "clock-jump", needs: locksByGuard{
			chaos.NoGuard:          {"rueidislock", "redisson"},
			chaos.GuardReadsWrites: ours,
			chaos.GuardCAS:         {"redsync", "redislock"},
		}},
		{fault: "eviction", needs: locksByGuard{
			chaos.GuardReadsWrites: ours,
			chaos.GuardCAS:         redisLibraries,
		}},
		{fault: "oversell", needs: locksByGuard{
			chaos.NoGuard:     withoutLease,
			chaos.GuardWrites: withTokens,
			chaos.GuardCAS:    append([]string{noLock}, redisLibraries...),
		}},
		{fault: "server-clock-jump", why: "a Go program has no clock that can jump", needs: locksByGuard{
			chaos.NoGuard:     {"zookeeper", "postgres-advisory"},
			chaos.GuardWrites: append([]string{"postgres-row"}, ours...),
			chaos.GuardCAS:    redisLibraries,
			cannotRun:         {"etcd"},
		}},
		{fault: "minority-down", why: "a single server has no minority", needs: locksByGuard{
			chaos.NoGuard:  {fiveMasters, "etcd", "zookeeper"},
			chaos.GuardCAS: {"redsync"},
			cannotRun: {
				plainLock, oneMaster, "redislock", "rueidislock", "redisson", "postgres-row", "postgres-advisory",
			},
		}},
		{fault: "majority-down", needs: locksByGuard{
			chaos.NoGuard: slices.Concat(withTokens, redisLibraries, withoutLease),
		}},
	}
}

// comparisonCells expands comparisonRows into a cell for each lock and guard.
func comparisonCells(schemes []string) (cells []report.Cell) {
	withoutTokens := []string{"redsync", "redislock", "rueidislock", "redisson", "postgres-advisory"}

	for _, row := range comparisonRows() {
		for _, scheme := range schemes {
			needed, ran := row.needs.guardOf(scheme)
			for strength, guard := range fixtureGuards {
				lacksTokens := guard.UsesTokens() && slices.Contains(withoutTokens, scheme)
				if !ran || lacksTokens {
					continue
				}
				c := report.Cell{
					World: report.Live, Scheme: scheme, Fault: row.fault, Guard: guard,
					Workload: "counter", Runs: 1, Verdict: chaos.Breaks, Overlaps: 1,
				}
				if needed == cannotRun {
					c.Verdict, c.Expected, c.Why = chaos.Inconclusive, chaos.Inconclusive, row.why
				} else if strength >= slices.Index(fixtureGuards, needed) {
					c.Verdict = chaos.Holds
				}
				cells = append(cells, c)
			}
		}
	}
	return cells
}
