package odds

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/sim"
)

var shapes = []string{
	"shape=random", "losers=skip", "shape=cron", "shape=cron,losers=skip", "shape=leader", "duplicates=0.2,names=1000", "duplicates=0.5,losers=skip",
}

// randomNumbers cycles through the shapes. Its ranges are so wide that each threshold of the formulas falls on both sides.
func randomNumbers(t *testing.T, seed int) Numbers {
	shape := shapes[seed%len(shapes)]
	r := rand.New(rand.NewPCG(uint64(seed), mix(len(shape))))
	draw := func(least, most float64) float64 { return least * math.Pow(most/least, r.Float64()) }
	text := func(s float64) time.Duration { return seconds(s).Round(time.Microsecond) }
	lease := draw(1, 40)
	work, trip, downAfter := lease*draw(0.01, 10), draw(0.0003, min(0.07, lease/50)), draw(1, 30)
	rate := draw(0.01, 0.85) / (work + 2*trip)
	return mustParse(t, fmt.Sprintf("%s,lease=%v,work=%v,rate=%.3g/s,clients=%d,round-trip=%v,lag=%v,pause=%v,clock-step=%v,restart=%v,outage=%v,down-after=%v",
		shape, text(lease).Round(time.Millisecond), text(work), rate, 2+r.IntN(5), text(trip), text(draw(0.001, 0.5)), text(lease*draw(0.5, 4)),
		text(lease*draw(0.5, 10)), text(draw(0.01, 3)), text(downAfter*draw(0.7, 4)), text(downAfter).Round(time.Millisecond)))
}

// checkEachFormula simulates a figure of each formula for some random numbers. It also fails if many formulas are ten times too high, or if
// too few runs break for the comparison to mean anything.
func checkEachFormula(t *testing.T, sets int, size size) {
	one, three, sentinel := MastersRow(1), MastersRow(3), SentinelRow()
	var all, broke, tooHigh int
	for seed := range sets {
		n := randomNumbers(t, seed)
		for _, c := range []Check{
			{Row: one, Fault: Restart}, {Row: one, Fault: PowerLoss}, {Row: one, Fault: ClockJump}, {Row: one, Fault: Pause},
			{Row: sentinel, Fault: Cut}, {Row: minReplicasSentinel(), Fault: Cut}, {Row: sentinel, Fault: Death}, {Row: sentinel, Fault: Restart},
			{Row: three, Fault: Partition}, {Row: three, Fault: ClockJump}, {Row: three, Fault: AllClocksJump},
			{Row: three, Fault: RollingRestart}, {Row: MastersRow(5), Fault: RollingRestart},
		} {
			c = mustSimulate(t, n, c.Row, c.Fault, size)
			text := fmt.Sprintf("%d: %s, max-lag %v, %v: formula %s %%, simulated %v, for %s", seed, c.Row.Name, c.Row.maxLag, c.Fault, c.Risk.text(100), c.DoubleRuns, n.Address())
			if !c.Agrees {
				t.Error("too low:", text)
			} else if c.Risk.Basis == Formula && c.Risk.DoubleRuns > 10*c.DoubleRuns.High {
				t.Log("too high:", text)
				tooHigh++
			}
			all, broke = all+1, broke+min(c.DoubleRuns.Events, 1)
		}
	}
	t.Logf("of %d figures, %d had a double run, and %d were ten times too high", all, broke, tooHigh)
	if broke < all/3 || tooHigh > 1+all/100 {
		t.Fail()
	}
}

func TestRiskAgreesWithTheRealClientForEachShape(t *testing.T) {
	checkEachFormula(t, len(shapes), size{runs: 60, events: 5000})
}

// checkGuarantees plays each kind of "never". Beside it stands the nearest figure without the guarantee, which must have double runs.
func checkGuarantees(t *testing.T, size size) {
	rejoining := func(masters int) Row {
		r := MastersRow(masters)
		r.rejoin = true
		return r
	}
	for _, shape := range []string{"shape=leader", "work=3s,rate=15/min"} {
		n := mustParse(t, shape+",lease=3s,outage=8s,down-after=500ms,lag=4s,fsync=4s,clients=2")
		always := n
		always.Fsync = 0
		// With a short lease, a waiter looks only when the lease that it has seen would end. That is just after an extension, so it nearly
		// always misses the time in which a clock has ended the key. With a longer lease it also looks in between.
		longLease := n
		longLease.Lease = 10 * time.Second
		for _, c := range []struct {
			safeNumbers, unsafeNumbers Numbers
			safe, unsafe               Row
			fault                      Fault
		}{
			{n, n, MastersRow(1), SentinelRow(), Cut},
			{n, n, MastersRow(3), SentinelRow(), Cut},
			{n, n, MastersRow(3), SentinelRow(), Death},
			{n, n, MastersRow(6), MastersRow(1), Partition},
			{longLease, longLease, MastersRow(4), MastersRow(1), ClockJump},
			{n, n, rejoining(1), MastersRow(1), Restart},
			{n, n, rejoining(3), MastersRow(3), RollingRestart},
			{always, n, MastersRow(1), MastersRow(1), PowerLoss},
		} {
			safe, unsafe := mustSimulate(t, c.safeNumbers, c.safe, c.fault, size), mustSimulate(t, c.unsafeNumbers, c.unsafe, c.fault, size)
			if safe.Risk.Basis != Guarantee || safe.DoubleRuns.Events > 0 || unsafe.Risk.Basis == Guarantee || unsafe.DoubleRuns.Events == 0 {
				t.Errorf("%s, %v: %s has %s and %v, %s has %s and %v", shape, c.fault, c.safe.Name, safe.Risk.text(100), safe.DoubleRuns,
					c.unsafe.Name, unsafe.Risk.text(100), unsafe.DoubleRuns)
			}
		}
	}
}

func TestRiskSaysNeverOnlyWhereNoRunBreaks(t *testing.T) {
	checkGuarantees(t, size{runs: 40, events: 15_000})
}

func TestRiskOfAClockJumpIsABoundIfWaitersRetryJustAfterExtensions(t *testing.T) {
	for address, want := range map[string]Basis{
		"preset=leader,lease=3s": Bound, "preset=leader,lease=6s": Bound, "shape=cron,lease=3s,work=1min,rate=6/h": Bound, "preset=leader,lease=7s": Formula,
	} {
		n := mustParse(t, address+",clock-jumps-per-year=1")
		c := mustSimulate(t, n, MastersRow(1), ClockJump, size{runs: 100, events: 30_000})
		if farTooHigh := c.Risk.DoubleRuns > 10*c.DoubleRuns.Value; c.Risk.Basis != want || farTooHigh != (want == Bound) || !c.Agrees {
			t.Errorf("%s: %s %s, simulated %v", address, c.Risk.Basis, c.Risk.text(100), c.DoubleRuns)
		}
		if year := n.perYear(n.columns()[0]); strings.HasPrefix(year, "<") != (want == Bound) {
			t.Errorf("%s: %s per year", address, year)
		}
		if n.PerYear[Pause] = 100; strings.HasPrefix(n.perYear(n.columns()[0]), "<") {
			t.Errorf("%s: a small bound hides the figure for the pauses", address)
		}
	}
}

func TestRiskSaysNeverOnlyWithinTheGuarantees(t *testing.T) {
	for seed := range 2 * len(shapes) {
		n := randomNumbers(t, seed)
		for _, r := range append(n.rows(), MastersRow(4), MastersRow(7)) {
			for f := range faultCount {
				keepsKeys := f == Death || f == Cut
				oneOfEven := r.Masters%2 == 0 && f < Pause
				if risk := n.Risk(r, f); (risk.Basis == Guarantee) != (!r.Sentinel && (keepsKeys || oneOfEven)) || !(risk.Chance >= 0 && risk.Chance <= 1) {
					t.Errorf("%s, %v: %+v for %s", r.Name, f, risk, n.Address())
				}
			}
		}
	}
}

// With one job a year, a double run needs exactly two jobs. Its chance is the square of the rate, times the area of the two arrival times
// that give it, times the share of pairs that are at different clients.
func TestRiskOfRareJobsIsTheAreaOfTwoArrivals(t *testing.T) {
	const rate, other, work = 1.0 / (365 * 86400), 3.0 / 4, 2.0
	for name, c := range map[string]struct {
		numbers string
		row     Row
		fault   Fault
		area    float64
	}{
		"a restart wakes the waiter, so any rival gets in":  {"restart=1ms", MastersRow(1), Restart, other * work * work},
		"after a clock jump, only a later rival gets in":    {"", MastersRow(1), ClockJump, other * work * work / 2},
		"a quiet master loses a grant only during an fsync": {"restart=1ms", MastersRow(1), PowerLoss, other * 0.007 * work},
		"a job of many leases is no exception":              {"work=10min", MastersRow(1), Restart, other * 600 * 600 / 2},
		"a pause of the holder lets in any rival":           {"", MastersRow(5), Pause, other * work / 4 * (60 + work/2)},
		"with two masters, jobs on different sides meet":    {"", SentinelRow(), Cut, 0.5 * 0.5 * 2 * work * 60},
	} {
		got, want := mustParse(t, "rate=1/year,"+c.numbers).Risk(c.row, c.fault).DoubleRuns, rate*rate*c.area
		if math.Abs(got/want-1) > 0.1 {
			t.Errorf("%s: %g, want %g", name, got, want)
		}
	}
}

func TestWaitsAgreeWithTheRealClient(t *testing.T) {
	var runner sim.Runner
	defer runner.Close()
	n := Defaults()
	for _, row := range n.rows() {
		for kind, want := range map[sim.LoadFaultKind]Wait{sim.MasterDown: n.afterMasterDies(row), sim.HolderDies: n.afterHolderDies()} {
			l := n.newLoad(row, Death, rand.New(rand.NewPCG(1, 2)))
			l.Fault.Kind, l.At = kind, sim.Moment{From: sim.Grant, Offset: n.Work / 2}
			if kind == sim.MasterDown {
				l.At.Offset += n.Lease // the lock is free
			}
			if got := runner.WaitAfter(l).Wait; got < want.Median*4/5 || got > want.Longest {
				t.Errorf("%s, fault %d: waited %v, want %+v", row.Name, kind, got, want)
			}
		}
	}
}
