package odds

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos/sim"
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

// randomNumbers generates settings, cycling through the shapes. The ranges are wide enough to reach
// both sides of each threshold in the formulas.
func randomNumbers(t *testing.T, seed int) Numbers {
	shape := shapes[seed%len(shapes)]
	r := rand.New(rand.NewPCG(uint64(seed), mix(len(shape))))
	draw := func(least, most float64) float64 { return least * math.Pow(most/least, r.Float64()) }
	duration := func(s float64) time.Duration { return seconds(s).Round(time.Microsecond) }

	// These times are in seconds.
	lease := draw(1, 40)
	work := lease * draw(0.01, 10)
	roundTrip := draw(0.0003, min(0.07, lease/50))
	downAfter := draw(1, 30)
	utilization := draw(0.01, 0.85)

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

// checkEachFormula compares each formula with the simulation, for the given number of random
// settings. No formula may be too low, and only a few may be ten times too high.
func checkEachFormula(t *testing.T, sets int, size size) {
	one, three, sentinel := MastersRow(1), MastersRow(3), SentinelRow()
	formulas := []Check{
		{Row: one, Fault: Restart},
		{Row: one, Fault: PowerLoss},
		{Row: one, Fault: ClockJump},
		{Row: one, Fault: Pause},
		{Row: sentinel, Fault: Cut},
		{Row: minReplicasSentinel(), Fault: Cut},
		{Row: sentinel, Fault: Death},
		{Row: sentinel, Fault: Restart},
		{Row: three, Fault: Partition},
		{Row: three, Fault: ClockJump},
		{Row: three, Fault: AllClocksJump},
		{Row: three, Fault: RollingRestart},
		{Row: MastersRow(5), Fault: RollingRestart},
	}

	var compared, withDoubleRuns, tooHigh int
	for seed := range sets {
		n := randomNumbers(t, seed)
		for _, formula := range formulas {
			c := mustSimulate(t, n, formula.Row, formula.Fault, size)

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

	t.Logf("of %d figures, %d had a double run, and %d were ten times too high", compared, withDoubleRuns, tooHigh)
	assert.GreaterOrEqual(t, withDoubleRuns, compared/3, "too few double runs for a meaningful comparison")
	assert.LessOrEqual(t, tooHigh, 1+compared/100, "too many figures are ten times too high")
}

func TestRiskAgreesWithTheRealClientForEachShape(t *testing.T) {
	checkEachFormula(t, len(shapes), size{runs: 60, events: 5000})
}

// checkGuarantees simulates each kind of setup for which Risk says "never". As a control, the most
// similar setup without that guarantee must have double runs.
func checkGuarantees(t *testing.T, size size) {
	rejoining := func(masters int) Row {
		r := MastersRow(masters)
		r.rejoin = true
		return r
	}
	assertSafe := func(n Numbers, row Row, fault Fault) {
		t.Helper()
		c := mustSimulate(t, n, row, fault, size)
		assert.Equal(t, Guarantee, c.Risk.Basis, "%s, for %s", describeCheck(c), n.Address())
		assert.Zero(t, c.DoubleRuns.Events, "%s, for %s", describeCheck(c), n.Address())
	}
	assertUnsafe := func(n Numbers, row Row, fault Fault) {
		t.Helper()
		c := mustSimulate(t, n, row, fault, size)
		assert.NotEqual(t, Guarantee, c.Risk.Basis, "%s, for %s", describeCheck(c), n.Address())
		assert.Positive(t, c.DoubleRuns.Events, "%s, for %s", describeCheck(c), n.Address())
	}

	for _, shape := range []string{"shape=leader", "work=3s,rate=15/min"} {
		n := mustParse(t, shape+",lease=3s,outage=8s,down-after=500ms,lag=4s,fsync=4s,clients=2")

		assertSafe(n, MastersRow(1), Cut)
		assertSafe(n, MastersRow(3), Cut)
		assertUnsafe(n, SentinelRow(), Cut)

		assertSafe(n, MastersRow(3), Death)
		assertUnsafe(n, SentinelRow(), Death)

		assertSafe(n, MastersRow(6), Partition)
		assertUnsafe(n, MastersRow(1), Partition)

		// With a short lease, a waiter retries only when the lease that it saw would expire. That is
		// just after an extension, so it almost never notices that a clock jump has expired the key.
		// With a longer lease, it also retries in between.
		longLease := n
		longLease.Lease = 10 * time.Second
		assertSafe(longLease, MastersRow(4), ClockJump)
		assertUnsafe(longLease, MastersRow(1), ClockJump)

		assertSafe(n, rejoining(1), Restart)
		assertUnsafe(n, MastersRow(1), Restart)

		assertSafe(n, rejoining(3), RollingRestart)
		assertUnsafe(n, MastersRow(3), RollingRestart)

		fsyncAlways := n
		fsyncAlways.Fsync = 0
		assertSafe(fsyncAlways, MastersRow(1), PowerLoss)
		assertUnsafe(n, MastersRow(1), PowerLoss)
	}
}

func TestRiskSaysNeverOnlyWhereNoRunBreaks(t *testing.T) {
	checkGuarantees(t, size{runs: 40, events: 15_000})
}

func TestRiskOfAClockJumpIsABoundIfWaitersRetryJustAfterExtensions(t *testing.T) {
	tests := []struct {
		address string
		want    Basis
	}{
		{address: "preset=leader,lease=3s", want: Bound},
		{address: "preset=leader,lease=6s", want: Bound},
		{address: "shape=cron,lease=3s,work=1min,rate=6/h", want: Bound},
		{address: "preset=leader,lease=7s", want: Formula},
	}
	for _, tt := range tests {
		t.Run(tt.address, func(t *testing.T) {
			n := mustParse(t, tt.address+",clock-jumps-per-year=1")

			c := mustSimulate(t, n, MastersRow(1), ClockJump, size{runs: 100, events: 30_000})
			perYear := n.perYear(n.columns()[0])

			assert.Equal(t, tt.want, c.Risk.Basis)
			assert.True(t, c.Agrees, describeCheck(c))
			if tt.want == Bound {
				assert.Greater(t, c.Risk.DoubleRuns, 10*c.DoubleRuns.Value)
				assert.Regexp(t, "^<", perYear)
			} else {
				assert.LessOrEqual(t, c.Risk.DoubleRuns, 10*c.DoubleRuns.Value)
				assert.NotRegexp(t, "^<", perYear)
			}

			n.PerYear[Pause] = 100
			assert.NotRegexp(t, "^<", n.perYear(n.columns()[0]), "a small bound must not hide the figure for pauses")
		})
	}
}

func TestRiskSaysNeverOnlyWithinTheGuarantees(t *testing.T) {
	for seed := range 2 * len(shapes) {
		n := randomNumbers(t, seed)
		for _, row := range append(n.rows(), MastersRow(4), MastersRow(7)) {
			for fault := range faultCount {
				keepsKeys := fault == Death || fault == Cut
				hitsOneMaster := fault < Pause
				quorumsShareTwo := row.Masters%2 == 0
				wantGuarantee := !row.Sentinel && (keepsKeys || hitsOneMaster && quorumsShareTwo)

				risk := n.Risk(row, fault)

				details := fmt.Sprintf("%s, %v: %+v for %s", row.Name, fault, risk, n.Address())
				assert.Equal(t, wantGuarantee, risk.Basis == Guarantee, details)
				assert.GreaterOrEqual(t, risk.Chance, 0.0, details)
				assert.LessOrEqual(t, risk.Chance, 1.0, details)
			}
		}
	}
}

// With one job a year, a double run needs exactly two jobs. Its probability is the square of the
// rate, times the area of the pairs of arrival times that cause it, times the fraction of pairs
// that go to different clients.
func TestRiskOfRareJobsIsTheAreaOfTwoArrivals(t *testing.T) {
	const (
		rate  = 1.0 / (365 * 86400) // jobs per second
		other = 3.0 / 4             // the chance that the second job goes to another of the four clients
		work  = 2.0                 // seconds by default; pauses and outages last 60 s
	)

	tests := []struct {
		name    string
		address string
		row     Row
		fault   Fault
		area    float64
	}{
		{
			name:    "a restart wakes the waiter, so any rival gets in",
			address: "restart=1ms",
			row:     MastersRow(1),
			fault:   Restart,
			area:    other * work * work,
		},
		{
			name:  "after a clock jump, only a later rival gets in",
			row:   MastersRow(1),
			fault: ClockJump,
			area:  other * work * work / 2,
		},
		{
			name:    "a quiet master loses a grant only during an fsync",
			address: "restart=1ms",
			row:     MastersRow(1),
			fault:   PowerLoss,
			area:    other * 0.007 * work, // an fsync of 5 ms plus a round trip of 2 ms
		},
		{
			name:    "a job of many leases is no exception",
			address: "work=10min",
			row:     MastersRow(1),
			fault:   Restart,
			area:    other * 600 * 600 / 2,
		},
		{
			name:  "a pause of the holder lets in any rival",
			row:   MastersRow(5),
			fault: Pause,
			area:  other * work / 4 * (60 + work/2),
		},
		{
			name:  "with two masters, jobs on different sides meet",
			row:   SentinelRow(),
			fault: Cut,
			area:  0.5 * 0.5 * 2 * work * 60,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			risk := mustParse(t, "rate=1/year,"+tt.address).Risk(tt.row, tt.fault)

			assert.InEpsilon(t, rate*rate*tt.area, risk.DoubleRuns, 0.1)
		})
	}
}

func TestWaitsAgreeWithTheRealClient(t *testing.T) {
	var runner sim.Runner
	defer runner.Close()
	n := Defaults()

	for _, row := range n.rows() {
		estimates := map[sim.LoadFaultKind]Wait{
			sim.MasterDown: n.afterMasterDies(row),
			sim.HolderDies: n.afterHolderDies(),
		}
		for fault, want := range estimates {
			load := n.newLoad(row, Death, rand.New(rand.NewPCG(1, 2)))
			load.Fault.Kind = fault
			load.At = sim.Moment{From: sim.Grant, Offset: n.Work / 2}
			if fault == sim.MasterDown {
				load.At.Offset += n.Lease // the lock is free by then
			}

			waited := runner.WaitAfter(load).Wait

			assert.GreaterOrEqual(t, waited, want.Median*4/5, "%s, fault %d", row.Name, fault)
			assert.LessOrEqual(t, waited, want.Longest, "%s, fault %d", row.Name, fault)
		}
	}
}
