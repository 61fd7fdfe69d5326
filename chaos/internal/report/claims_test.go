package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check/figures"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// The claims come from the debate about Redlock: K1, K2 and so on are Kleppmann's, and A1, A2 and
// so on are antirez's. A trial is a run that tests a claim, listed with the outcome that the
// claim's prepared text assumes. A question groups the claims on one point of the debate.
//
// The report judges each claim by the actual outcomes of its trials. It prints the prepared texts (the
// claim's Finding, and the question's Answer and who was Right) only if those outcomes are as listed.

func TestClaimsListTheOutcomesThatTheHarnessExpects(t *testing.T) {
	eachTrial(func(_ question, c claim, tr trial) {
		scenario, _ := scenarios.ByName(tr.at.fault) // fails for a search's fault, which needs no scenario
		expected := scenario.Expect[tr.at.scheme][tr.at.guard]
		if tr.world == Sim {
			expected = sim.Expected(tr.at.scheme, tr.at.fault, tr.at.guard)
		}

		if tr.testsPeer() && scenario.AnySystem {
			return // other systems run this scenario, but have no expected outcome
		}
		assert.Equal(t, expected, tr.listed, "claim %s, trial %v", c.ID, tr.at)
	})
}

// A script tests only one timing. If it holds, but the search breaks the same lock with the same
// fault, the claim must show that too.
func TestClaimsShowTheSearchThatContradictsAScript(t *testing.T) {
	faultOf := map[string]string{ // scenario: the search's name for its fault
		"clock-jump":              "master-clock-forward",
		"clock-jump-alone":        "master-clock-forward",
		"clock-back":              "master-clock-back",
		"crash-alone":             "master-amnesia",
		"crash-no-persistence":    "master-amnesia",
		"crash-rejoin":            "master-amnesia",
		"crash-aof":               "master-restart",
		"power-loss-everysec":     "master-power-loss",
		"failover":                "failover",
		"eviction":                "eviction",
		"majority-hangs":          "master-hang",
		"slow-clock-within-drift": "client-drift",
		"delayed-write":           "late-write",
	}

	eachTrial(func(_ question, c claim, tr trial) {
		search := gridKey{fault: faultOf[tr.at.fault], scheme: tr.at.scheme, guard: tr.at.guard}
		scriptHolds := tr.world == Live && tr.listed == chaos.Holds
		if !scriptHolds || sim.Expected(search.scheme, search.fault, search.guard) != chaos.Breaks {
			return
		}

		shown := slices.ContainsFunc(c.Trials, func(other trial) bool {
			return other.world == Sim && other.at == search
		})
		assert.True(t, shown, "%s shows that %v holds, but not that %v breaks", c.ID, tr.at, search)
	})
}

func TestJudgeRulesOnAllClaims(t *testing.T) {
	tests := []struct {
		claims []string
		want   ruling
	}{
		{claims: []string{"K2", "K3", "K4", "K7", "K9", "K10", "K12", "K13"}, want: supported},
		{claims: []string{"A1", "A2", "A3", "A4", "A5", "A8", "A9", "A10", "A11"}, want: supported},
		{claims: []string{"K5", "K6", "A6", "A7"}, want: partly},
		{claims: []string{"K8"}, want: contradicted},
		{claims: []string{"K1", "K11"}, want: untestable},
		{claims: []string{"A12", "A13"}, want: untried}, // these need measurements, which listedRun lacks
	}
	for _, tt := range tests {
		for _, id := range tt.claims {
			t.Run(id, func(t *testing.T) {
				q, c := judgeClaim(listedRun(), id)

				assert.Equal(t, tt.want, c.Ruling, c.Finding)
				assert.NotEmpty(t, c.Finding)
				assert.NotEmpty(t, q.Answer)
			})
		}
	}
}

// Stored results without redlock-published ran its trials with other locks.
func TestJudgeKeepsTheRulingsOfResultsWithoutThePublishedLock(t *testing.T) {
	current, old := listedRun(), listedRun()
	// Their client also had no delay after a restart, and they have no scenarios for its limits.
	old.Cells = slices.DeleteFunc(old.Cells, func(c Cell) bool {
		return c.Fault == "crash-all" || c.Scheme == fiveMasters && isEmptyRestart(c.Fault)
	})
	for i, c := range old.Cells {
		if c.Scheme == publishedLock {
			old.Cells[i].Scheme = cmp.Or(textIf(c.Guard.UsesTokens(), flawedLock), fiveMasters)
		}
		if c.Fault == "flush" {
			old.Cells[i].Fault = "crash-no-persistence"
		}
	}

	want := render(t, current.Claims)
	require.Contains(t, want, delayFinding)
	assert.Equal(t, strings.Replace(want, delayFinding, "", 1), render(t, old.Claims))
	for id, want := range map[string]string{"K2": "(redlock)", "K6": "(redlock-naive)"} {
		_, c := judgeClaim(old, id)
		assert.Contains(t, c.Trials[0].What, want)
	}
}

func TestJudgeClaimsNothingAboutHoldersForStoredResultsWithoutThem(t *testing.T) {
	var stored Results
	for _, c := range listedRun().Cells {
		if repeatsToken(c.Fault) {
			continue
		}
		if c.Fault == bareToken {
			c.Fault = map[string]string{Sim: lostMemoryAndClock, Live: wrongClockThenLoss}[c.World]
			c.Expected = c.Verdict
		}
		stored.Cells = append(stored.Cells, c)
	}

	_, current := judgeClaim(listedRun(), "K6")
	_, k6 := judgeClaim(stored, "K6")

	assert.Contains(t, current.Finding, holdersFinding)
	assert.Equal(t, partly, k6.Ruling)
	assert.Contains(t, k6.Finding, "its tokens failed")
	assert.NotContains(t, k6.Finding, holdersFinding)
}

// Stored results may lack this scenario, and some masters cannot run it.
func TestJudgeKeepsTheRulingOnTokensWithoutTheScenarioThatConfirmsTheSearch(t *testing.T) {
	_, k6 := judgeClaim(listedRun(), "K6")
	i := slices.IndexFunc(k6.Trials, func(tr trial) bool { return tr.world == Live && tr.at.fault == bareToken })
	require.Positive(t, i)
	scenario := k6.Trials[i]

	absent, inconclusive := listedRunWith(scenario, Cell{}), listedRunWith(scenario, scenario.cell(chaos.Inconclusive))

	for _, r := range []Results{absent, inconclusive} {
		assert.Equal(t, render(t, listedRun().Claims), render(t, r.Claims))
	}
	assert.NotContains(t, savedHTML(t, absent), scenario.What)
	assert.Contains(t, savedHTML(t, inconclusive), scenario.What, "a run without a result must still be listed")
}

// The prepared texts must not appear without their evidence. A deadlock is not evidence, because it
// says nothing about safety.
func TestJudgeWithdrawsItsFindingIfEvidenceIsMissing(t *testing.T) {
	eachTrial(func(preparedQuestion question, prepared claim, tr trial) {
		if tr.optional {
			return
		}
		deadlock := tr.cell(chaos.Breaks)
		deadlock.Overlaps = 0 // the run broke without a second holder

		tests := []struct {
			name        string
			replacement Cell
		}{
			{name: "removed", replacement: Cell{}},
			{name: "inconclusive", replacement: tr.cell(chaos.Inconclusive)},
			{name: "only unavailable", replacement: deadlock},
		}
		for _, tt := range tests {
			t.Run(fmt.Sprintf("%s/%v/%s", prepared.ID, tr.at, tt.name), func(t *testing.T) {
				q, c := judgeClaim(listedRunWith(tr, tt.replacement), prepared.ID)

				assert.Equal(t, untried, c.Ruling)
				assert.NotEmpty(t, c.Command, "the command that collects the missing evidence")
				assertContainsIff(t, tr.testsPeer(), c.Command, "PEERS", "only another library's lock needs PEERS")
				assert.NotEqual(t, prepared.Finding, c.Finding)
				assert.NotEqual(t, preparedQuestion.Answer, q.Answer)
				assert.NotEqual(t, preparedQuestion.Right, q.Right)
			})
		}
	})
}

func TestJudgeWithdrawsItsFindingIfEvidenceIsFlipped(t *testing.T) {
	opposite := map[chaos.Outcome]chaos.Outcome{chaos.Holds: chaos.Breaks, chaos.Breaks: chaos.Holds}

	eachTrial(func(preparedQuestion question, prepared claim, tr trial) {
		t.Run(fmt.Sprintf("%s/%v", prepared.ID, tr.at), func(t *testing.T) {
			_, usual := judgeClaim(listedRun(), prepared.ID)
			flipped := listedRunWith(tr, tr.cell(opposite[tr.listed]))

			q, c := judgeClaim(flipped, prepared.ID)

			assert.NotEqual(t, untried, c.Ruling)
			if c.ID != "K6" { // K6 has several trials on each side, so it stays partly supported
				assert.NotEqual(t, usual.Ruling, c.Ruling)
			}
			if tr.side == control { // a failed control invalidates the experiment
				assert.Equal(t, unsettled, c.Ruling)
				assert.Contains(t, c.Finding, "control run")
			} else {
				assert.NotEqual(t, unsettled, c.Ruling)
			}
			assert.NotEqual(t, prepared.Finding, c.Finding)
			assert.NotEqual(t, preparedQuestion.Answer, q.Answer)
			assert.NotEqual(t, preparedQuestion.Right, q.Right)
		})
	})
}

func TestJudgeSettlesNothingAfterAFailedControlWhateverTheOtherTrialsShow(t *testing.T) {
	failedControl := trial{world: Live, at: gridKey{fault: "first"}, listed: chaos.Holds, side: control}
	flipped := trial{world: Live, at: gridKey{fault: "second"}, listed: chaos.Holds, side: inFavor}
	r := Results{Cells: []Cell{failedControl.cell(chaos.Breaks), flipped.cell(chaos.Breaks)}}
	c := claim{Trials: []trial{failedControl, flipped}}

	r.judge(&c)

	assert.Equal(t, unsettled, c.Ruling)
}

// The claims that are judged by measurements instead of trials.
const (
	fasterThanDisk = "A12"
	pausesAreShort = "A13"
)

// The samples are locks per second. Memory counts as faster if it is at least twice as fast.
func TestJudgeFollowsTheMeasuredCostOfFsync(t *testing.T) {
	fsync := figures.Sample{Median: 100, Noise: 10}
	faster := figures.DiskCost{Memory: figures.Sample{Median: 500, Noise: 50}, Fsync: fsync}
	similar := figures.DiskCost{Memory: figures.Sample{Median: 120, Noise: 10}, Fsync: fsync}
	noisy := figures.DiskCost{Memory: figures.Sample{Median: 500, Noise: 450}, Fsync: fsync}
	// The first entry is an idle process. If even that paused for a second, the machine was too busy.
	stalled := []figures.Pauses{{Watched: time.Second, Longest: time.Second}, {Watched: time.Second}}
	whoIsRight := map[ruling]string{
		supported: "antirez", partly: "antirez, in part", contradicted: "not antirez", unsettled: "not settled",
	}

	tests := []struct {
		name   string
		disk   []figures.DiskCost
		pauses []figures.Pauses
		want   ruling
	}{
		{name: "always faster", disk: []figures.DiskCost{faster, faster}, want: supported},
		{name: "sometimes faster", disk: []figures.DiskCost{faster, similar}, want: partly},
		{name: "exactly twice as fast", disk: []figures.DiskCost{{Memory: figures.Sample{Median: 200}, Fsync: fsync}}, want: supported},
		{name: "never faster", disk: []figures.DiskCost{similar, similar}, want: contradicted},
		{name: "mostly noise", disk: []figures.DiskCost{faster, noisy, noisy}, want: unsettled},
		{name: "half noise", disk: []figures.DiskCost{faster, noisy}, want: supported},
		{name: "idle machine", disk: []figures.DiskCost{faster}, pauses: []figures.Pauses{{}, {}}, want: supported},
		{name: "busy machine", disk: []figures.DiskCost{similar}, pauses: stalled, want: unsettled},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			q, c := judgeClaim(Results{Disk: tt.disk, Pauses: tt.pauses}, fasterThanDisk)

			assert.Equal(t, whoIsRight[tt.want], q.Right)
			assert.Equal(t, tt.want, c.Ruling, c.Finding)
			assert.Equal(t, tt.want == unsettled, c.Command != "", "whether it advises another run")
			assertContainsIff(t, slices.Contains(tt.disk, noisy), c.Finding, "too noisy")
			assert.Len(t, c.Table, 1+len(tt.disk), "a header, and a row for each comparison")
		})
	}
}

// Within the noise, memory may or may not be twice as fast as the disk.
func TestJudgeLeavesAClaimUnsettledIfEitherSampleIsTooNoisy(t *testing.T) {
	tests := []figures.DiskCost{
		{Memory: figures.Sample{Median: 200, Noise: 100}, Fsync: figures.Sample{Median: 100}},
		{Memory: figures.Sample{Median: 200}, Fsync: figures.Sample{Median: 100, Noise: 100}},
		{Memory: figures.Sample{Median: 180, Noise: 20}, Fsync: figures.Sample{Median: 100}},
		{Memory: figures.Sample{Median: 180}, Fsync: figures.Sample{Median: 100, Noise: 10}},
	}
	for _, cost := range tests {
		_, c := judgeClaim(Results{Disk: []figures.DiskCost{cost}}, fasterThanDisk)

		assert.Equal(t, unsettled, c.Ruling, "%+v", cost)
		assert.NotContains(t, c.Table[1], "", "the row of %+v", cost)
	}
}

// PostgreSQL's advisory lock writes nothing to disk.
func TestJudgeComparesRedlockWithEverySystemOnDisk(t *testing.T) {
	r := Results{Disk: []figures.DiskCost{{}}}
	for _, scheme := range []string{fiveMasters, "etcd", "zookeeper", "postgres-row", "postgres-advisory"} {
		r.Measures = append(r.Measures, measuredLatencies(scheme, []float64{1, 2, 11}))
	}

	_, c := judgeClaim(r, fasterThanDisk)

	assert.Contains(t, c.Finding, "of 4 comparisons", "Redis with fsync, and three systems without added delay")
}

// A pause is long if it outlasts the default lease. One long pause is evidence, but the absence of long
// pauses counts only after ten minutes of watching.
func TestJudgeFollowsTheMeasuredPauses(t *testing.T) {
	tests := []struct {
		name       string
		watched    time.Duration // the shorter of the two samples
		idle, busy time.Duration // the longest pause of an idle and of a busy process
		want       ruling
	}{
		{name: "only short pauses", watched: 10 * time.Minute, busy: time.Second, want: supported},
		{name: "long pause while busy", watched: time.Minute, busy: time.Minute, want: partly},
		{name: "long pause while idle", watched: time.Minute, idle: time.Minute, want: contradicted},
		{name: "long pauses in both", watched: time.Minute, idle: time.Minute, busy: time.Minute, want: contradicted},
		{name: "sample too short", watched: time.Second, want: unsettled},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			pauses := []figures.Pauses{{Watched: tt.watched, Longest: tt.idle}, {Watched: time.Hour, Longest: tt.busy}}

			_, c := judgeClaim(Results{Pauses: pauses}, pausesAreShort)

			assert.Equal(t, tt.want, c.Ruling, c.Finding)
		})
	}
}

func TestJudgeListsTheLongPausesOfEachProcessAndLease(t *testing.T) {
	idle := figures.Pauses{Leases: []figures.Outlasted{{Lease: 10 * ms, Pauses: 3}, {Lease: time.Second}}}
	busy := figures.Pauses{Leases: []figures.Outlasted{{Lease: 10 * ms, Pauses: 40}, {Lease: time.Second, Pauses: 2}}}

	_, c := judgeClaim(Results{Pauses: []figures.Pauses{idle, busy}}, pausesAreShort)

	assert.Equal(t, [][]string{
		{"Go process", "idle", "busy"},
		{"pauses longer than a lease of 10ms", "3", "40"},
		{"pauses longer than a lease of 1s", "0", "2"},
	}, c.Table)
}

func TestPageHasItsPartsInOrder(t *testing.T) {
	r := listedRun()
	r.Table = fixtureTable()
	wantInOrder := []string{
		`class="opening"`, "Kleppmann was right", `id="K2"`, `id="try"`, `id="numbers"`, `id="live"`,
	}

	page := savedHTML(t, r)

	rest := page
	for _, next := range wantInOrder {
		var found bool
		_, rest, found = strings.Cut(rest, next)
		require.True(t, found, "the page lacks %q, or has it too early", next)
	}
}

func TestPageLinksEachTrialToItsRun(t *testing.T) {
	r := listedRun()

	page := savedHTML(t, r)

	eachTrial(func(_ question, c claim, tr trial) {
		r.resolveTrial(&tr) // sets tr.Link
		anchor := strings.TrimPrefix(tr.Link, "#")

		assert.Contains(t, page, fmt.Sprintf("id=%q", c.ID))
		assert.Contains(t, page, fmt.Sprintf("<li><a href=%q", tr.Link), "a link from %s", c.ID)
		assert.Contains(t, page, fmt.Sprintf("id=%q", anchor), "the target of a link from %s", c.ID)
	})
}

// The scenario check-before-write is all the evidence that K3 needs, so only the question with K3
// remains. Its other three claims are reported as not tried.
func TestDisputeOfAPartialRunHasOnlyQuestionsWithEvidence(t *testing.T) {
	r := listedRun()
	r.Meta.Partial = "limited"
	r.Cells = slices.DeleteFunc(r.Cells, func(c Cell) bool { return c.Fault != "check-before-write" })

	got := r.dispute().Questions

	require.Len(t, got, 1)
	assert.Equal(t, "K2: not tried. K3: supported. K4: not tried. A13: not tried.", got[0].Answer)
}

// There are four comparisons: one with Redis with fsync, and one with etcd for each round-trip time.
// Memory wins a comparison if it is at least twice as fast, so one close result weakens the ruling.
func TestJudgeCountsEachComparisonWithASystemOnDisk(t *testing.T) {
	redlockMS := []float64{1, 2, 11} // to acquire, with round trips of 0, 1 and 10 ms
	fasterInMemory := figures.DiskCost{Memory: figures.Sample{Median: 900, Noise: 1}, Fsync: figures.Sample{Median: 360, Noise: 1}}

	tests := []struct {
		name     string
		etcdMS   []float64 // for each round-trip time
		want     ruling
		wantText string // in the finding or its table, where "]" ends a row
	}{
		{
			name:     "always twice as fast",
			etcdMS:   []float64{5, 6, 33},
			want:     supported,
			wantText: "on disk in 2 of 2 comparisons, and fell short of that in 0.",
		},
		{
			name:     "close at 0 ms",
			etcdMS:   []float64{1.4, 6, 33},
			want:     partly,
			wantText: "+0 ms: Redlock vs. etcd 1.00 ± 0.00 ms 1.40 ± 0.00 ms 1.4]",
		},
		{
			name:     "close only with added delay",
			etcdMS:   []float64{5, 2.2, 13.2},
			want:     supported,
			wantText: "on disk in 2 of 2 comparisons",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			others := comparisonRun()
			others.Measures = []figures.Measures{measuredLatencies(fiveMasters, redlockMS), measuredLatencies("etcd", tt.etcdMS)}
			r := Results{Disk: []figures.DiskCost{fasterInMemory}, Comparison: &others}

			_, c := judgeClaim(r, fasterThanDisk)

			assert.Equal(t, tt.want, c.Ruling)
			assertContainsAll(t, fmt.Sprint(c.Finding, c.Table), "Redis with fsync and etcd.", tt.wantText)
		})
	}
}

// Memory wins the first two rows, and the third is too noisy. The fourth comparison is five masters
// in memory against one on disk, where 300 is less than twice 200.
func TestJudgeCountsOneMasterOnDiskAndNamesNoisyMeasurements(t *testing.T) {
	r := Results{Disk: []figures.DiskCost{
		{Masters: 1, Callers: 1, Memory: figures.Sample{Median: 900, Noise: 1}, Fsync: figures.Sample{Median: 200, Noise: 1}},
		{Masters: 5, Callers: 1, Memory: figures.Sample{Median: 300, Noise: 1}, Fsync: figures.Sample{Median: 100, Noise: 1}},
		{Masters: 5, Callers: 16, Memory: figures.Sample{Median: 500, Noise: 450}, Fsync: figures.Sample{Median: 100, Noise: 10}},
	}}

	_, c := judgeClaim(r, fasterThanDisk)

	assert.Equal(t, partly, c.Ruling)
	assertContainsAll(t, c.Finding,
		"Redis with fsync.", "in 2 of 4 comparisons, and fell short of that in 1.", "too noisy")
	assert.Contains(t, fmt.Sprint(c.Table), "1 caller: 5 masters vs. 1 with fsync 300 ± 1 200 ± 1 1.5]")
}

func TestJudgeComparesOnlySeveralMastersInMemoryWithOneOnDisk(t *testing.T) {
	r := Results{Disk: []figures.DiskCost{{Masters: 1}, {Masters: 3}, {Masters: 5}}}

	_, c := judgeClaim(r, fasterThanDisk)

	assert.Contains(t, c.Finding, "of 5 comparisons", "each size with itself, and the larger two with one master")
}

func TestTrialDescribesItsRun(t *testing.T) {
	const repeatsTokens = "single any %s counter 2x1x300ms 138 1@100ms:amnesia,A" // a plan in which the master loses its counter
	tests := []struct {
		cell Cell
		want string
	}{
		{cell: Cell{World: Sim, Verdict: chaos.Holds, Reached: 7}, want: "safe in 7 simulated schedules"},
		{cell: Cell{Verdict: chaos.Holds}, want: "safe"},
		{cell: Cell{Verdict: chaos.Breaks, Repeated: 1}, want: "data corrupted"},
		{cell: Cell{Verdict: chaos.Breaks, Overlaps: 1, Others: "a late grant"}, want: "a late grant"},
		{cell: Cell{Verdict: chaos.Holds, Overlaps: 1}, want: "two holders, but the data is safe"},
		{cell: Cell{Verdict: chaos.Breaks, Overlaps: 1, Guard: chaos.GuardWrites}, want: "two holders"},
		{
			cell: Cell{Verdict: chaos.Breaks, Overlaps: 1, Guard: chaos.NoGuard, Plan: fmt.Sprintf(repeatsTokens, "no-guard")},
			want: "two holders",
		},
		{
			cell: Cell{Verdict: chaos.Breaks, Overlaps: 1, Guard: chaos.GuardWrites, Plan: fmt.Sprintf(repeatsTokens, "writes")},
			want: badToken + ", but no write corrupted data",
		},
		{
			cell: Cell{Verdict: chaos.Breaks, Guard: chaos.GuardWrites, Plan: fmt.Sprintf(repeatsTokens, "writes")},
			want: "broke without corruption or a second holder",
		},
	}
	for _, tt := range tests {
		_, got := tt.cell.safety()

		assert.Equal(t, tt.want, got, "%+v", tt.cell)
	}
}

// Both a scenario and a fault of the search are called failover.
func TestTrialLeadsToTheRunOfItsOwnWorldAndSystem(t *testing.T) {
	own, peer := gridKey{"failover", "redlock", chaos.NoGuard}, gridKey{"failover", "etcd", chaos.NoGuard}
	scripted, searched, compared := trial{world: Live, at: own}, trial{world: Sim, at: own}, trial{world: Live, at: peer}
	found := searched.cell(chaos.Breaks)
	found.Plan = "the plan"
	r := Results{
		Cells:      []Cell{found, scripted.cell(chaos.Holds)},
		Comparison: &Results{Cells: []Cell{compared.cell(chaos.Holds)}},
	}

	for _, tr := range []*trial{&scripted, &searched, &compared} {
		r.resolveTrial(tr)
	}

	assert.Equal(t, "make chaos SCENARIO=failover SCHEME=redlock GUARD=no-guard", scripted.Command)
	assert.Equal(t, "make replay PLAN='the plan'", searched.Command)
	assert.Regexp(t, "^comparison/report.html#.", compared.Link)
}

func TestCompareOneAndFivePrefersTheComparisonAndNeedsBothSizes(t *testing.T) {
	both := func(oneMS, fiveMS float64) []figures.Measures {
		return []figures.Measures{
			measuredLatencies(oneMaster, []float64{oneMS, 0, 0}), measuredLatencies(fiveMasters, []float64{fiveMS, 0, 0}),
		}
	}
	tests := map[string]struct {
		own, compared []figures.Measures
		want          string // in the table or the command
	}{
		"only this run":     {own: both(1, 2), want: "acquire 1.00 ± 0.00 ms 2.00"},
		"also a comparison": {own: both(1, 2), compared: both(3, 4), want: "acquire 3.00 ± 0.00 ms 4.00"},
		"only one master":   {own: both(1, 2)[:1], want: "make chaos ALL=1"},
		"only five masters": {own: both(1, 2)[1:], want: "make chaos ALL=1"},
	}
	for name, tt := range tests {
		var c claim

		Results{Measures: tt.own, Comparison: &Results{Measures: tt.compared}}.compareOneAndFive(&c)

		assert.Contains(t, fmt.Sprint(c.Table, c.Command), tt.want, name)
	}
}

func TestDisputeIsCompleteOnlyForTheBuiltInLocksOnRealServers(t *testing.T) {
	assert.True(t, listedRun().dispute().Complete)
	assert.False(t, listedRun().In(Sim).dispute().Complete, "only a search")
	assert.False(t, Results{Cells: listedRun().Cells, Locks: []Lock{{Name: "mine"}}}.dispute().Complete, "a user's lock")
}

func TestDisputeSaysWhichRunsUsedMiniredis(t *testing.T) {
	r := listedRun()
	r.Cells[0].Nodes = embeddedKind

	assert.Contains(t, r.dispute().Basis, r.Cells[0].Fault)
}

func TestShortRunLeavesOnlyTheMeasuredClaimsUntried(t *testing.T) {
	r := listedRun()
	r.Meta.Short = true
	commands := map[string]string{}

	for _, q := range r.dispute().Questions {
		for _, c := range q.Claims() {
			if c.Ruling == untried {
				commands[c.ID] = c.Command
			}
		}
	}

	assert.Equal(t, map[string]string{"A12": "make chaos ALL=1 NODES=process", "A13": "make chaos PAUSES=10m"}, commands)
}

// eachTrial calls visit for every trial of every claim.
func eachTrial(visit func(question, claim, trial)) {
	for _, q := range questions() {
		for _, c := range q.Claims() {
			for _, tr := range c.Trials {
				visit(q, c, tr)
			}
		}
	}
}

// cell returns the cell of a run in which the trial had the given verdict. The cell has two
// overlapping holders, so that a break counts as a failure of safety.
func (t trial) cell(verdict chaos.Outcome) Cell {
	return Cell{
		World: t.world, Fault: t.at.fault, Scheme: t.at.scheme,
		Guard: t.at.guard, Verdict: verdict, Expected: t.listed, Overlaps: 1,
	}
}

// listedRun returns a run in which each trial has its listed outcome.
func listedRun() (r Results) {
	eachTrial(func(_ question, _ claim, tr trial) { r.Cells = appendUnique(r.Cells, tr.cell(tr.listed)) })
	return r
}

// judgeClaim returns the claim with the given ID, and its question, as judged by the evidence in r.
func judgeClaim(r Results, id string) (question, claim) {
	for _, q := range questions() {
		if i := slices.IndexFunc(q.Claims(), func(c claim) bool { return c.ID == id }); i >= 0 {
			r.settle(&q)
			return q, q.Claims()[i]
		}
	}
	return question{}, claim{}
}

// listedRunWith is like listedRun, but replaces the cell of one trial.
func listedRunWith(tr trial, replacement Cell) Results {
	r := listedRun()
	r.Cells[slices.Index(r.Cells, tr.cell(tr.listed))] = replacement
	return r
}

// measuredLatencies returns a lock's measurements with round trips of 0, 1 and 10 ms.
func measuredLatencies(scheme string, acquireMS []float64) figures.Measures {
	m := figures.Measures{Scheme: scheme}
	for i, roundTripMS := range []float64{0, 1, 10} {
		m.Latency = append(m.Latency, figures.Latency{RoundTripMS: roundTripMS, AcquireMS: figures.Sample{Median: acquireMS[i]}})
	}
	return m
}
