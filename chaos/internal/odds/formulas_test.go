package odds

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// The formulas predict double runs, which are jobs during which a second client acquires the lock.
// These tests compare them with simulated runs of the real client. Numbers are the user's settings,
// and a Row is a setup of servers. A prediction's Basis says whether it is an estimate (Formula), an
// upper bound (Bound), or a promise that there are no double runs (Guarantee).
//
// Two faults are easy to confuse: Cut partitions one master from half of the clients, whereas
// Partition restarts a master empty while half of the clients reach only a bare quorum.

// The setups that several tests share.
var (
	oneMaster    = MastersRow(1)
	threeMasters = MastersRow(3)
)

// shapes lists the kinds of workload that the formulas distinguish.
var shapes = []string{
	"shape=random",
	"losers=skip",
	"shape=cron",
	"shape=cron,losers=skip",
	"shape=leader",
	"duplicates=0.2,names=1000",
	"duplicates=0.5,losers=skip",
}

func TestRiskAgreesWithTheRealClientForEachShape(t *testing.T) {
	seeds := len(shapes) // one for each shape
	checkEachFormula(t, seeds, size{runs: 60, events: 5000})
}

// checkEachFormula compares each formula with the simulation, using random settings for each seed.
// No prediction may be too low by more than the factor Tolerance, and only about 1 % may be more than
// ten times too high. At least a third of the simulations must have a double run, because a
// simulation without one agrees with any formula.
func checkEachFormula(t *testing.T, seeds int, budget size) {
	formulas := []Check{
		{Row: oneMaster, Fault: Restart},
		{Row: oneMaster, Fault: PowerLoss},
		{Row: oneMaster, Fault: ClockJump},
		{Row: oneMaster, Fault: Pause},
		{Row: SentinelRow(), Fault: Cut},
		{Row: minReplicasSentinel(), Fault: Cut},
		{Row: SentinelRow(), Fault: Death},
		{Row: SentinelRow(), Fault: Restart},
		{Row: threeMasters, Fault: Partition},
		{Row: threeMasters, Fault: ClockJump},
		{Row: threeMasters, Fault: AllClocksJump},
		{Row: threeMasters, Fault: RollingRestart},
		{Row: MastersRow(5), Fault: RollingRestart},
	}

	var compared, withDoubleRuns, tooHigh int
	for seed := range seeds {
		n := randomNumbers(t, seed)
		for _, formula := range formulas {
			c := mustSimulate(t, n, formula.Row, formula.Fault, budget)

			details := fmt.Sprintf("%s, for seed %d: %s", describeCheck(c), seed, n.Address())
			assert.True(t, c.Agrees, "too low: %s", details)
			if c.Risk.Basis == Formula && c.Risk.DoubleRuns > 10*c.DoubleRuns.High {
				t.Log("too high:", details)
				tooHigh++
			}
			if c.DoubleRuns.Events > 0 {
				withDoubleRuns++
			}
			compared++
		}
	}

	t.Logf("of %d predictions, %d had a double run, and %d were ten times too high", compared, withDoubleRuns, tooHigh)
	assert.GreaterOrEqual(t, withDoubleRuns, compared/3, "too few double runs for a meaningful comparison")
	assert.LessOrEqual(t, tooHigh, 1+compared/100, "too many predictions are ten times too high")
}

// randomNumbers generates settings, cycling through the shapes. The ranges are wide enough to reach
// both sides of each threshold in the formulas.
func randomNumbers(t *testing.T, seed int) Numbers {
	t.Helper()
	shape := shapes[seed%len(shapes)]
	r := rand.New(rand.NewPCG(uint64(seed), mix(len(shape))))
	// draw is log-uniform, so that every order of magnitude is equally likely.
	draw := func(least, most float64) float64 { return least * math.Pow(most/least, r.Float64()) }
	duration := func(s float64) time.Duration { return seconds(s).Round(time.Microsecond) }

	// These times are in seconds.
	lease := draw(1, 40)
	work := lease * draw(0.01, 10)
	roundTrip := draw(0.0003, min(0.07, lease/50)) // much shorter than the lease
	downAfter := draw(1, 30)
	utilization := draw(0.01, 0.85) // the fraction of time for which jobs occupy the lock

	return mustParse(t, strings.Join([]string{
		shape,
		fmt.Sprint("lease=", duration(lease).Round(time.Millisecond)),
		fmt.Sprint("work=", duration(work)),
		fmt.Sprintf("rate=%.3g/s", utilization/(work+2*roundTrip)),
		fmt.Sprint("clients=", 2+r.IntN(5)),
		fmt.Sprint("round-trip=", duration(roundTrip)),
		fmt.Sprint("lag=", duration(draw(0.001, 0.5))),
		fmt.Sprint("pause=", duration(lease*draw(0.5, 4))),
		fmt.Sprint("clock-step=", duration(lease*draw(0.5, 10))),
		fmt.Sprint("restart=", duration(draw(0.01, 3))),
		fmt.Sprint("outage=", duration(downAfter*draw(0.7, 4))),
		fmt.Sprint("down-after=", duration(downAfter).Round(time.Millisecond)),
	}, ","))
}

func TestRiskSaysNeverOnlyWhereNoRunBreaks(t *testing.T) {
	checkGuarantees(t, size{runs: 40, events: 15_000})
}

// checkGuarantees simulates each kind of setup in which Risk rules out double runs. As a control, the
// most similar setup without that guarantee must have double runs.
func checkGuarantees(t *testing.T, budget size) {
	// The outage is long enough for a failover, and replicas and disks lag by more than a lease.
	const risky = "lease=3s,outage=8s,down-after=500ms,lag=4s,fsync=4s,clients=2"

	t.Run("leader", func(t *testing.T) {
		checkGuaranteesFor(t, mustParse(t, "shape=leader,"+risky), budget)
	})
	t.Run("frequent jobs", func(t *testing.T) {
		checkGuaranteesFor(t, mustParse(t, "work=3s,rate=15/min,"+risky), budget)
	})
}

// checkGuaranteesFor runs the cases of checkGuarantees for one workload.
func checkGuaranteesFor(t *testing.T, base Numbers, budget size) {
	fsyncAlways := base
	fsyncAlways.Fsync = 0
	cron := mustParse(t, "shape=cron,lease=3s,work=2s,rate=6/min,restart=50ms,clients=4")
	longLease := base
	longLease.Lease = 10 * time.Second // otherwise waiters miss a clock jump; see waitersMissClockJumps

	type setup struct {
		name    string
		numbers Numbers
		row     Row
		fault   Fault
	}
	guaranteed := []setup{
		{name: "the only master is partitioned", numbers: base, row: oneMaster, fault: Cut},
		{name: "one of three masters is partitioned", numbers: base, row: threeMasters, fault: Cut},
		{name: "one of three masters dies", numbers: base, row: threeMasters, fault: Death},
		{name: "one of six masters restarts in a partition", numbers: base, row: MastersRow(6), fault: Partition},
		{name: "clock jump on one of four masters", numbers: longLease, row: MastersRow(4), fault: ClockJump},
		{name: "one of three masters restarts in a partition", numbers: base, row: threeMasters, fault: Partition},
		{name: "the same, with new processes", numbers: cron, row: threeMasters, fault: Partition},
		{name: "restart with a rejoin delay", numbers: cron, row: withRejoinDelay(oneMaster), fault: Restart},
		{
			name:    "rolling restart with a rejoin delay",
			numbers: cron,
			row:     withRejoinDelay(threeMasters),
			fault:   RollingRestart,
		},
		{name: "power loss with fsync always", numbers: fsyncAlways, row: oneMaster, fault: PowerLoss},
	}
	controls := []setup{
		{name: "Sentinel replaces a partitioned master", numbers: base, row: SentinelRow(), fault: Cut},
		{name: "Sentinel replaces a dead master", numbers: base, row: SentinelRow(), fault: Death},
		{name: "the only master restarts in a partition", numbers: cron, row: oneMaster, fault: Partition},
		{name: "clock jump on the only master", numbers: longLease, row: oneMaster, fault: ClockJump},
		{name: "restart with new processes", numbers: cron, row: oneMaster, fault: Restart},
		{name: "rolling restart with new processes", numbers: cron, row: threeMasters, fault: RollingRestart},
		{name: "power loss with a periodic fsync", numbers: base, row: oneMaster, fault: PowerLoss},
	}

	for _, tt := range guaranteed {
		t.Run(tt.name, func(t *testing.T) {
			c := mustSimulate(t, tt.numbers, tt.row, tt.fault, budget)

			details := describeCheck(c) + ", for " + tt.numbers.Address()
			assert.Equal(t, Guarantee, c.Risk.Basis, details)
			assert.Zero(t, c.DoubleRuns.Events, details)
		})
	}
	for _, tt := range controls {
		t.Run(tt.name, func(t *testing.T) {
			c := mustSimulate(t, tt.numbers, tt.row, tt.fault, budget)

			details := describeCheck(c) + ", for " + tt.numbers.Address()
			assert.NotEqual(t, Guarantee, c.Risk.Basis, details)
			assert.Positive(t, c.DoubleRuns.Events, details)
		})
	}
}

// The controls of checkGuarantees show that the same faults cause double runs with new processes.
func TestRunningClientsNoticeEveryEmptyRestart(t *testing.T) {
	for _, workload := range []string{"shape=leader", "work=3s,rate=15/min"} {
		n := mustParse(t, workload+",lease=3s,restart=50ms,clients=2")
		for _, c := range []Check{{Row: oneMaster, Fault: Restart}, {Row: threeMasters, Fault: RollingRestart}} {
			c := mustSimulate(t, n, c.Row, c.Fault, size{runs: 40, events: 15_000})

			assert.Zero(t, c.Risk.DoubleRuns, describeCheck(c))
			assert.Zero(t, c.DoubleRuns.Events, describeCheck(c))
		}
	}
}

func TestGridSaysHowLongAnEmptyRestartStopsLocking(t *testing.T) {
	n := mustParse(t, "lease=10s,restart=2s")
	var runner sim.Runner
	defer runner.Close()
	waitOn := func(r Row) time.Duration {
		load := n.newLoad(r, Restart, rand.New(rand.NewPCG(1, 1)))
		load.At, load.Watch = sim.Moment{Offset: n.Lease}, time.Minute
		return runner.WaitAfter(load).Wait
	}

	assert.Contains(t, Compute(n).Availability().Lines, []string{"one restarts empty", "waits 13 s", "waits 13 s", "available"})
	assert.InDelta(t, 13, waitOn(oneMaster).Seconds(), 1)
	assert.Less(t, waitOn(threeMasters), time.Second)
}

// withRejoinDelay returns the same setup with clients that use redlock.WithRejoinDelay.
func withRejoinDelay(r Row) Row {
	r.rejoin = true
	return r
}

// With a lease of up to 6 s, a waiter retries only just after the holder's extensions, so it rarely
// notices that a clock jump has expired the key. The formula is then just an upper bound.
var shortLeases = []string{
	"preset=leader,lease=3s",
	"preset=leader,lease=6s",
	"shape=cron,lease=3s,work=1min,rate=6/h",
}

// With this lease, a waiter also retries between extensions.
const longerLease = "preset=leader,lease=7s"

// clockJumpBudget limits the simulation's work in the tests of clock jumps.
var clockJumpBudget = size{runs: 100, events: 30_000}

// yearlyRiskOfOneMaster returns the summary's text for one Redis. An upper bound starts with "<".
func yearlyRiskOfOneMaster(n Numbers) string { return n.perYear(n.columns()[0]) }

func TestRiskOfAClockJumpIsAnUpperBoundWithAShortLease(t *testing.T) {
	for _, settings := range shortLeases {
		t.Run(settings, func(t *testing.T) {
			n := mustParse(t, settings+",clock-jumps-per-year=1")

			c := mustSimulate(t, n, oneMaster, ClockJump, clockJumpBudget)

			assert.Equal(t, Bound, c.Risk.Basis)
			assert.True(t, c.Agrees, describeCheck(c))
			assert.Greater(t, c.Risk.DoubleRuns, 10*c.DoubleRuns.Value, "the formula must be far too high")
			assert.Regexp(t, "^<", yearlyRiskOfOneMaster(n))
		})
	}
}

func TestRiskOfAClockJumpIsAnEstimateWithALongerLease(t *testing.T) {
	n := mustParse(t, longerLease+",clock-jumps-per-year=1")

	c := mustSimulate(t, n, oneMaster, ClockJump, clockJumpBudget)

	assert.Equal(t, Formula, c.Risk.Basis)
	assert.True(t, c.Agrees, describeCheck(c))
	assert.LessOrEqual(t, c.Risk.DoubleRuns, 10*c.DoubleRuns.Value, "the formula must not be far too high")
	assert.NotRegexp(t, "^<", yearlyRiskOfOneMaster(n))
}

// The yearly risk is a sum over all faults. With 100 pauses for each clock jump, the summary must not
// present that sum as an upper bound, even if the clock jump's share is one.
func TestYearlyRiskIsAnEstimateIfPausesOutweighClockJumps(t *testing.T) {
	allLeases := append([]string{longerLease}, shortLeases...)
	for _, settings := range allLeases {
		t.Run(settings, func(t *testing.T) {
			n := mustParse(t, settings+",clock-jumps-per-year=1")
			n.PerYear[Pause] = 100

			assert.NotRegexp(t, "^<", yearlyRiskOfOneMaster(n))
		})
	}
}

func TestRiskSaysNeverOnlyWithinTheGuarantees(t *testing.T) {
	const seedsPerShape = 2
	for seed := range seedsPerShape * len(shapes) {
		n := randomNumbers(t, seed)
		rows := append(n.rows(), MastersRow(4), MastersRow(7)) // the default rows lack these sizes
		for _, row := range rows {
			for fault := range faultCount {
				risk := n.Risk(row, fault)

				details := fmt.Sprintf("%s, %v: %+v for %s", row.Name, fault, risk, n.Address())
				assert.Equal(t, tolerates(row, fault), risk.Basis == Guarantee, details)
				assert.GreaterOrEqual(t, risk.Chance, 0.0, details)
				assert.LessOrEqual(t, risk.Chance, 1.0, details)
			}
		}
	}
}

// With appendfsync always, a master keeps its keys through a power loss. The setting does not help
// against any other fault, such as a clock jump or a restart without data.
func TestRiskWithFsyncAlwaysAddsAGuaranteeOnlyForPowerLoss(t *testing.T) {
	n := mustParse(t, "fsync=0s")
	for _, row := range n.rows() {
		for fault := range faultCount {
			survivesOnDisk := fault == PowerLoss && !row.Sentinel

			risk := n.Risk(row, fault)

			want := tolerates(row, fault) || survivesOnDisk
			assert.Equal(t, want, risk.Basis == Guarantee, "%s, %v: %+v", row.Name, fault, risk)
		}
	}
}

// tolerates reports whether the documented guarantees cover a fault. Independent masters tolerate
// outages, which preserve their keys. With an even number of masters, any two quorums share two, so
// one master may also lose its keys. A master that restarts empty beside older ones has no vote.
func tolerates(row Row, fault Fault) bool {
	if row.Sentinel {
		return false
	}
	isOutage := fault == Death || fault == Cut
	hitsOneMaster := fault < Pause // the faults of a single master are declared before Pause
	quorumsShareTwo := row.Masters%2 == 0
	hasOlderMaster := row.Masters > 1 && (fault == Restart || fault == Partition)
	return isOutage || hasOlderMaster || (hitsOneMaster && quorumsShareTwo)
}

// For rare jobs, the risk can be derived by hand, because a double run involves exactly two jobs.
// Plot the holder's arrival time against the rival's. The pairs that cause a double run form a
// region, and the risk is rate² × the region's area × the chance that the right clients get the jobs.
func TestRiskOfRareJobsIsTheAreaOfTwoArrivals(t *testing.T) {
	const (
		rate       = 1.0 / (365 * 86400) // one job a year, per second
		tenMinutes = 600.0
		tolerance  = 0.1

		// These are the defaults, with times in seconds.
		clients   = 4.0
		work      = 2.0
		pause     = 60.0
		outage    = 60.0
		fsync     = 0.005
		roundTrip = 0.002

		differentClients = (clients - 1) / clients
		pollsInTime      = 1.5 / 4 // a waiter polls every 4 s, and a 9 s lease is extended 1.5 s after the fault on average
	)

	tests := []struct {
		name     string
		settings string
		row      Row
		fault    Fault
		area     float64 // in seconds²
		chance   float64 // that the right clients get the two jobs
	}{
		{
			name:   "after a clock jump, only a later rival gets in",
			row:    oneMaster,
			fault:  ClockJump,
			area:   work * work / 2, // half of the rivals arrive after the fault
			chance: differentClients,
		},
		{
			name:     "an idle master loses a grant only during an fsync",
			settings: "restart=1ms",
			row:      oneMaster,
			fault:    PowerLoss,
			area:     (fsync + roundTrip) * work,
			chance:   differentClients,
		},
		{
			name:     "a job that lasts for many leases",
			settings: "work=10min,lease=9s",
			row:      oneMaster,
			fault:    ClockJump,
			area:     tenMinutes * tenMinutes / 2 * pollsInTime, // the rival is already waiting
			chance:   differentClients,
		},
		{
			name:   "a pause of the holder lets in any rival",
			row:    MastersRow(5),
			fault:  Pause,
			area:   work * (work/2 + pause),    // the rival arrives before or during the pause
			chance: differentClients / clients, // the pause must also hit the holder
		},
		{
			name:   "the old and the new master both grant the lock",
			row:    SentinelRow(),
			fault:  Cut,
			area:   outage * 2 * work, // either job may start first
			chance: 0.5 * 0.5,         // one job on each side of the partition
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			risk := mustParse(t, "rate=1/year,"+tt.settings).Risk(tt.row, tt.fault)

			want := rate * rate * tt.area * tt.chance
			assert.InEpsilon(t, want, risk.DoubleRuns, tolerance)
		})
	}
}

// A Wait predicts the time from a fault until the next grant.
func TestWaitsAgreeWithTheRealClient(t *testing.T) {
	var runner sim.Runner
	defer runner.Close()
	n := Defaults()

	for _, row := range n.rows() {
		tests := []struct {
			name       string
			fault      sim.LoadFaultKind
			afterGrant time.Duration // when the fault occurs
			want       Wait
		}{
			{
				name:       "a master dies while the lock is free",
				fault:      sim.MasterDown,
				afterGrant: n.Work/2 + n.Lease,
				want:       n.afterMasterDies(row),
			},
			{
				name:       "the holder dies halfway through its job",
				fault:      sim.HolderDies,
				afterGrant: n.Work / 2,
				want:       n.afterHolderDies(),
			},
		}
		for _, tt := range tests {
			t.Run(row.Name+"/"+tt.name, func(t *testing.T) {
				// Start from the workload for a master's death, and replace its fault and timing.
				load := n.newLoad(row, Death, rand.New(rand.NewPCG(1, 2)))
				load.Fault.Kind = tt.fault
				load.At = sim.Moment{From: sim.Grant, Offset: tt.afterGrant}

				waited := runner.WaitAfter(load).Wait

				assert.GreaterOrEqual(t, waited, tt.want.Median*4/5, "one run may be 20 percent below the median")
				assert.LessOrEqual(t, waited, tt.want.Longest)
			})
		}
	}
}
