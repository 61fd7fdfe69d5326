package odds

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
)

// The advice depends mainly on a user's answers to three questions, each of which may be left open:
//
//   - data: Can two holders corrupt data? The answer is "no" (NoDamage), "yes" if the resource can
//     check a token (Guarded), "unguarded" if it cannot, or "database" if all data is in one.
//   - go-on: Must locking stay available while a server is down? The answer is "no", "yes", "two"
//     for two servers, or "failover" if locking can wait for one.
//   - cost: What does a double run cost? That is a job during which a second client acquires the lock.
//
// The other settings describe the workload, and a preset is a typical workload. The verdict is the
// first recommendation, which says what servers to run.

// An adviceCase describes the advice for some settings, which are in the format of ParseAddress.
type adviceCase struct {
	name        string
	settings    string
	wantVerdict string   // how the advice starts
	wantPhrases []string // anywhere in the advice
	unwanted    []string
}

const useRedlock = "Redlock on three masters."

func TestAdviceFollowsFromTheAnswers(t *testing.T) {
	runAdviceCases(t, []adviceCase{
		{
			name:        "no answers",
			settings:    "",
			wantVerdict: "One Redis, or Redlock on three masters if locking cannot wait for a failover.",
			wantPhrases: []string{"optimistic locking", "redsync"},
		},
		{
			name:        "all data in one database",
			settings:    "preset=hot,data=database,go-on=yes",
			wantVerdict: "No Redis:",
			wantPhrases: []string{"FOR UPDATE on a row that always exists"},
			unwanted:    []string{"masters", "appendfsync"},
		},
		{
			name:        "a hot lock that must stay available",
			settings:    "preset=hot,data=yes,go-on=yes",
			wantVerdict: useRedlock,
			wantPhrases: []string{"80 % of the time"}, // how busy the lock is in this preset
		},
		{
			name:        "a cron job that may stop",
			settings:    "preset=cron,data=no,go-on=no",
			wantVerdict: "One Redis.",
			wantPhrases: []string{"client.Every", "WithAutoExtend(2*time.Hour)", "--min-hold 30s"},
		},
		{
			name:        "a cron job that must stay available",
			settings:    "preset=cron,data=no,go-on=yes",
			wantVerdict: useRedlock,
			wantPhrases: []string{"redlock run cannot work without its lock", "A Go program"},
		},
		{
			name:        "a leader without data",
			settings:    "preset=leader,data=no,go-on=yes",
			wantVerdict: useRedlock,
		},
		{
			name:        "a leader with data",
			settings:    "preset=leader,data=yes,go-on=yes",
			wantVerdict: useRedlock,
			wantPhrases: []string{
				"client.Lead", "call Lead again", "appendfsync always", "CONFIG SET first", "makestep 1 3",
				"maxslewrate",
			},
		},
		{
			name:        "two masters may be down",
			settings:    "preset=records,data=yes,go-on=two",
			wantVerdict: "Redlock on five masters.",
		},
		{
			name:        "a slow network",
			settings:    "round-trip=200ms,data=yes,go-on=yes",
			wantVerdict: useRedlock,
			wantPhrases: []string{"WithMasterTimeout(800*time.Millisecond)"}, // four round trips
		},
		{
			name:        "locking can wait for a failover",
			settings:    "data=no,go-on=failover",
			wantVerdict: "Keep your Sentinel",
			wantPhrases: []string{"min-replicas-to-write 1", "min-replicas-max-lag 2", "32 s"}, // a failover takes 32 s
		},
		{
			name:        "a fast failover",
			settings:    "data=no,go-on=failover,down-after=8s",
			wantVerdict: "Keep your Sentinel",
			wantPhrases: []string{"min-replicas-max-lag 2"},
		},
		{
			name:        "a leader that may stop",
			settings:    "preset=leader,data=yes,go-on=no",
			wantVerdict: "One Redis.",
			wantPhrases: []string{"cannot extend its lease", "Do not use them as caches"},
		},
		{
			name:        "a cron job that outlasts its lease",
			settings:    "preset=cron,data=yes,go-on=failover",
			wantVerdict: "Keep your Sentinel",
			wantPhrases: []string{"blocks others for up to 96 s", "client.Every"},
			unwanted:    []string{"cannot extend"}, // the proposed lease outlasts the failover
		},
		{
			name:        "a job that fits into the proposed lease",
			settings:    "preset=records,data=yes,go-on=no,lease=2s,work=3s,rate=1/min,pause=20s",
			wantVerdict: "One Redis.",
			wantPhrases: []string{"Raise the lease"},
			unwanted:    []string{"cannot extend"},
		},
		{
			name:        "a short job needs no extension",
			settings:    "data=yes,go-on=no",
			wantVerdict: "One Redis.",
			unwanted:    []string{"cannot extend"},
		},
		{
			name:        "unguarded data",
			settings:    "data=unguarded,go-on=no",
			wantVerdict: "One Redis.",
			wantPhrases: []string{"idempotency key"},
		},
	})
}

// Where availability does not require Redlock, the advice still chooses it if the double runs that it
// avoids cost more than its servers.
func TestAdviceWeighsDoubleRunsAgainstServers(t *testing.T) {
	const (
		// These are three teams' answers.
		payouts  = "names=100000,work=5s,rate=0.0004/s,duplicates=0.1,data=unguarded,go-on=no,cost=5000"
		cache    = "data=no,go-on=yes,losers=skip,names=5000,work=300ms,rate=1/min,clients=40,lease=5s"
		provider = "data=unguarded,go-on=failover,names=200000,rate=1/day,work=800ms,duplicates=0.05,down-after=15s"

		failOpen = "One Redis, and keep working without the lock while it is down."
	)

	runAdviceCases(t, []adviceCase{
		{
			name:        "a cache",
			settings:    cache,
			wantVerdict: failOpen,
			wantPhrases: []string{"ErrNoQuorum"},
		},
		{
			name:        "a cache with cheap double runs",
			settings:    cache + ",cost=0.001",
			wantVerdict: failOpen,
			wantPhrases: []string{"does not pay"},
		},
		{
			name:        "a cache with costly double runs",
			settings:    cache + ",cost=1000",
			wantVerdict: useRedlock,
			wantPhrases: []string{"pays for itself"},
		},
		{
			name:        "an external provider",
			settings:    provider,
			wantVerdict: "Keep your Sentinel",
			wantPhrases: []string{"idempotency key"},
		},
		{
			name:        "a provider with cheap double runs",
			settings:    provider + ",cost=50",
			wantVerdict: "Keep your Sentinel or managed Redis.",
			wantPhrases: []string{"does not pay for itself."},
		},
		{
			name:        "a provider with costly double runs",
			settings:    provider + ",cost=100000",
			wantVerdict: "Keep your Sentinel or managed Redis if you can apply",
			wantPhrases: []string{"With none of them, Redlock", "With none of the settings"},
		},
		{
			name:        "availability unanswered, with cheap double runs",
			settings:    "data=no,cost=10",
			wantVerdict: "One Redis",
			wantPhrases: []string{"Redlock does not pay for itself."},
			unwanted:    []string{"if locking may stop"},
		},
		{
			name:        "availability unanswered, with costly double runs",
			settings:    "data=no,cost=1e6",
			wantVerdict: "One Redis, or Redlock",
			wantPhrases: []string{"does not pay for itself if locking may stop"},
			unwanted:    []string{"without the lock"},
		},
		{
			name:        "payouts",
			settings:    payouts,
			wantVerdict: "One Redis.",
			wantPhrases: []string{"dies once a year, is partitioned once a year and never has a clock jump."},
		},
		{
			name:        "payouts with clock jumps",
			settings:    payouts + ",clock-jumps-per-year=1",
			wantVerdict: useRedlock,
			wantPhrases: []string{"pays for itself"},
		},
	})
}

func TestAdviceCountsOnlyRisksThatJustifyMoreServers(t *testing.T) {
	runAdviceCases(t, []adviceCase{
		{
			name:        "persistence makes any number of restarts safe",
			settings:    "preset=leader,data=no,go-on=no,cost=1e9,restarts-per-year=500,power-losses-per-year=9",
			wantVerdict: "One Redis.",
			wantPhrases: []string{"appendfsync always"},
		},
		{
			name: "persistence does not help if each restart is a failover",
			settings: "data=yes,go-on=failover,work=20s,rate=2/min,lag=1s,restart=20s,down-after=5s,cost=1e5," +
				"restarts-per-year=500,power-losses-per-year=0,deaths-per-year=0,cuts-per-year=0",
			wantVerdict: useRedlock,
		},
		// The next two cases differ only in the lease. Up to 6 s, the formula for clock jumps gives only an
		// upper bound, which can be far too high. For a longer lease, it gives an estimate.
		{
			name:        "an upper bound does not justify more servers",
			settings:    "preset=leader,lease=3s,data=yes,go-on=no,cost=1e4,clock-jumps-per-year=1",
			wantVerdict: "One Redis.",
			wantPhrases: []string{"Clock jumps do not count"},
		},
		{
			name:        "an estimate justifies more servers",
			settings:    "preset=leader,lease=7s,data=yes,go-on=no,cost=1e4,clock-jumps-per-year=1",
			wantVerdict: useRedlock,
			wantPhrases: []string{"has a clock jump once a year"},
			unwanted:    []string{"upper bound"},
		},
		// This risk is far smaller than the risks that the formulas leave out.
		{
			name:        "a tiny risk does not justify more servers",
			settings:    "preset=leader,data=yes,go-on=failover,down-after=5s,cost=1e15,cuts-per-year=0",
			wantVerdict: "Keep your Sentinel",
			wantPhrases: []string{"almost no double runs"},
		},
	})
}

// runAdviceCases checks the advice for each case in a subtest.
func runAdviceCases(t *testing.T, tests []adviceCase) {
	t.Helper()
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			advice := Compute(mustParse(t, tt.settings)).Advice()

			assert.Regexp(t, "^"+regexp.QuoteMeta(tt.wantVerdict), verdictTextOf(advice), "advice: %v", advice)
			text := fmt.Sprint(advice)
			for _, phrase := range tt.wantPhrases {
				assert.Contains(t, text, phrase)
			}
			for _, phrase := range tt.unwanted {
				assert.NotContains(t, text, phrase)
			}
		})
	}
}

func TestAdviceChangesWhereTheDoubleRunsCostAsMuchAsTheServers(t *testing.T) {
	const address = "preset=leader,data=yes,go-on=no,clock-jumps-per-year=1"
	choice := mustParse(t, address).choose()
	breakEven := choice.extra / choice.avoided // the extra server cost per avoided double run
	mastersAt := func(cost float64) int {
		return mustParse(t, fmt.Sprintf("%s,cost=%g", address, cost)).choose().row.Masters
	}

	assert.Equal(t, 1, mastersAt(0.99*breakEven))
	assert.Equal(t, 3, mastersAt(1.01*breakEven))
}

// The advice is assembled from sentences that are chosen separately, so they could contradict each other.
func TestAdviceAgreesWithItselfForAllAnswers(t *testing.T) {
	choices := regexp.MustCompile(`^(No Redis|One Redis|Keep your Sentinel|Redlock on (three|five) masters)`)

	forEachAdvice(t, func(n Numbers, advice []Advice, text string) {
		verdict := verdictTextOf(advice)
		choice := choices.FindString(verdict)

		assert.NotEmpty(t, choice, "the advice must start with its choice")
		assertWordingIsConcrete(t, n, text)
		assertSettingsFitTheChoice(t, n, choice, verdict, text)
		assertReasonsFitTheChoice(t, choice, text)
		assertFailsOpenOnlyIfHarmless(t, n, choice, text)
		assertDoesNotRelyOnTheLockAlone(t, n, text)
	})
}

var (
	absurdFigure = regexp.MustCompile(strings.Join([]string{
		`illion|\d{4} years`,      // a huge number
		`\de-?\d`,                 // an exponent
		`\b1 (years|double runs)`, // a wrong plural
		`NaN|Inf|%!`,              // a formatting error
	}, "|"))
	vagueLease  = regexp.MustCompile(`(short|long)er lease|(a|one) lease`)
	statedLease = regexp.MustCompile(`lease of ([\d.]+ \pL+)`)

	// Advice that chooses Redlock may mention one Redis only in these comparisons.
	mentionOfOneRedis = regexp.MustCompile(`(?i)(one|single) Redis|Redis is enough`)
	comparisons       = regexp.MustCompile(`(Compared with|Fencing works on|A Go program [^.]* needs only) one Redis`)
)

// assertWordingIsConcrete checks that the advice has readable numbers, and states the actual lease.
func assertWordingIsConcrete(t *testing.T, n Numbers, text string) {
	assert.NotRegexp(t, absurdFigure, text)
	assert.NotRegexp(t, vagueLease, text)
	// A user would not understand "turn" as the word for a job's time with the lock.
	// The leading space lets "return" pass.
	assert.NotContains(t, text, " turn")
	for _, lease := range statedLease.FindAllStringSubmatch(text, -1) {
		assert.Equal(t, Duration(n.Lease), lease[1], "the advice must explain the given lease")
	}
}

// assertSettingsFitTheChoice checks that the advice configures only the servers that it recommends.
func assertSettingsFitTheChoice(t *testing.T, n Numbers, choice, verdict, text string) {
	usesRedis := choice != "No Redis"
	usesSentinel := choice == "Keep your Sentinel"

	assert.Equal(t, n.Data != OneDatabase, usesRedis, "only data in one database needs no Redis")
	assertContainsIff(t, usesRedis && n.hasCost, text, "cost")
	assertContainsIff(t, usesRedis, text, "appendfsync always and maxmemory-policy noeviction")
	assertContainsIff(t, usesRedis, text, "Set on")
	assertContainsIff(t, usesRedis, text, "--masters")
	assertContainsIff(t, usesSentinel, text, "set min-replicas")
	mayUseFailover := usesSentinel || strings.Contains(verdict, "One Redis, or")
	assertContainsIff(t, mayUseFailover, verdict, "a partition can leave two masters")
	assertContainsIff(t, usesSentinel, text, "--masters 'redis://s1")
	if usesRedis {
		assert.Contains(t, verdict, "Redlock", "the verdict must say whether to use Redlock")
		assert.Equal(t, 1, strings.Count(text, "./job"), "only the command may run the job")
	}
}

// assertReasonsFitTheChoice checks that the advice does not argue against its own choice.
func assertReasonsFitTheChoice(t *testing.T, choice, text string) {
	if strings.HasPrefix(choice, "Redlock") {
		assert.NotContains(t, text, "not pay")
		withoutComparisons := comparisons.ReplaceAllString(text, "")
		assert.NotRegexp(t, mentionOfOneRedis, withoutComparisons, "the advice also recommends one Redis")
		assert.NotContains(t, text, "not need Redlock")
	} else {
		assert.NotContains(t, text, "pays for")
		assert.NotContains(t, text, "zone", "only Redlock has servers to spread over zones")
	}
}

// assertFailsOpenOnlyIfHarmless checks that only harmless work may continue without the lock, and
// that the advice then explains how.
func assertFailsOpenOnlyIfHarmless(t *testing.T, n Numbers, choice, text string) {
	// Advice to work without the lock is recognized by the error that it tells the program to handle.
	failsOpen := strings.Contains(text, "ErrNoQuorum")

	assertContainsIff(t, failsOpen, text, "redlock.New")
	assertContainsIff(t, failsOpen, text, "log the error")
	assertContainsIff(t, failsOpen, text, "never runs a job without its lock")
	if failsOpen {
		assert.Equal(t, NoDamage, n.Data)
		assert.Equal(t, "One Redis", choice)
		assert.NotContains(t, text, "Stop the work")
	}
}

// assertDoesNotRelyOnTheLockAlone checks that data and scheduled jobs get a second safeguard.
func assertDoesNotRelyOnTheLockAlone(t *testing.T, n Numbers, text string) {
	if n.Data != NoDamage {
		assert.Regexp(t, "optimistic locking|idempotent", text)
	}
	if n.Shape == Cron {
		advisesCheck := strings.Contains(text, "job is already done")
		advisesAlert := strings.Contains(text, "Raise an alert")
		assert.NotEqual(t, advisesCheck, advisesAlert, "want exactly one of these warnings")
	}
}

// TestAdviceAgreesWithItselfForAllAnswers forbids these phrases for some answers. Rewording one of
// them would silently disable its check.
func TestAdviceUsesEachPhraseThatSomeAnswersForbid(t *testing.T) {
	unused := []string{"not pay", "not need Redlock", "pays for", "zone", "Stop the work"}

	forEachAdvice(t, func(_ Numbers, _ []Advice, text string) {
		unused = slices.DeleteFunc(unused, func(phrase string) bool { return strings.Contains(text, phrase) })
	})

	assert.Empty(t, unused)
}

// While go-on is unanswered, the advice offers alternatives. Answering must lead to the one offered.
func TestAdviceForAnOpenQuestionAgreesWithEachAnswer(t *testing.T) {
	tests := []struct {
		answer      GoOn
		offer       string // in the advice while the question is open
		wantVerdict string // how the advice must start after the answer
	}{
		{
			answer:      WithOneDown,
			offer:       "keep working without the lock",
			wantVerdict: "One Redis, and keep working without the lock",
		},
		{answer: WithOneDown, offer: "or Redlock on three masters", wantVerdict: "Redlock on three masters."},
		{answer: MayStop, offer: "One Redis", wantVerdict: "One Redis."},
	}

	forEachAdvice(t, func(n Numbers, advice []Advice, text string) {
		usesRedlock := strings.HasPrefix(verdictTextOf(advice), "Redlock")
		offersAlternatives := n.GoOn == "" && n.Data != OneDatabase && !usesRedlock
		if !offersAlternatives {
			return
		}
		for _, tt := range tests {
			if !strings.Contains(text, tt.offer) {
				continue
			}
			answered := n
			answered.GoOn = tt.answer

			verdict := verdictTextOf(Table{Numbers: answered}.Advice())

			assert.Regexp(t, "^"+regexp.QuoteMeta(tt.wantVerdict), verdict, "with go-on=%s", tt.answer)
		}
	})
}

func TestAdviceToWorkWithoutTheLockShowsHow(t *testing.T) {
	forEachAdvice(t, func(n Numbers, advice []Advice, text string) {
		failsOpen := strings.Contains(verdictTextOf(advice), "keep working without the lock")

		assertContainsIff(t, failsOpen, text, "ErrNoQuorum")
		assertContainsIff(t, failsOpen, text, "redis.IsAuthError(err)") // a wrong password also matches ErrNoQuorum
		if failsOpen && n.GoOn == "" {
			n.GoOn = WithOneDown
			assert.Equal(t, settingsOf(Table{Numbers: n}.Advice()), settingsOf(advice))
		}
	})
}

func TestAdviceNamesThePriceOfEveryLongerLease(t *testing.T) {
	forEachAdvice(t, func(n Numbers, advice []Advice, text string) {
		assertContainsIff(t, strings.Contains(text, "Raise the lease"), text, "A dead holder then blocks others")
		assertContainsIff(t, strings.Contains(text, "longer TTL"), text, "so a dead holder blocks others")
	})
}

// A managed Redis may not allow the recommended settings. The advice may therefore say "keep it"
// unconditionally only if that is cheaper than Redlock even with the default settings.
func TestAdviceWarnsIfAFailoverIsCheaperOnlyWithItsSettings(t *testing.T) {
	forEachAdvice(t, func(n Numbers, advice []Advice, text string) {
		// The final period matters, because the verdict with the warning continues with "if you can apply".
		if !strings.HasPrefix(verdictTextOf(advice), "Keep your Sentinel or managed Redis.") {
			return
		}

		n = n.withProposedLease(minReplicasSentinel()) // no provider can forbid a longer lease
		const masters = 3
		var perYear float64 // double runs that three masters avoid, compared with Sentinel's defaults
		for _, f := range []Fault{Death, Cut, Restart, PowerLoss} {
			withSentinel := n.Risk(SentinelRow(), f).DoubleRuns
			withRedlock := masters * n.Risk(MastersRow(masters), f).DoubleRuns // each master has the fault once
			perYear += float64(n.Names) * (withSentinel - withRedlock)
		}

		if perYear >= minAvoidedPerYear { // the advice ignores smaller risks
			assert.LessOrEqual(t, n.Cost*perYear, masters*n.ServerCost,
				"without the settings, %g double runs a year cost more than three masters", perYear)
		}
	})
}

// The assertions restate the recommendations that "make chaos" prints beside its table. The test skips
// answers with a cost or with all data in one database, because either can change the choice.
func TestAdviceMatchesTheReportsRecommendations(t *testing.T) {
	forEachAdvice(t, func(n Numbers, advice []Advice, text string) {
		if n.hasCost || n.Data == OneDatabase {
			return
		}
		verdict := verdictTextOf(advice)
		usesRedlock := strings.HasPrefix(verdict, "Redlock")
		canGuard := n.Data == Guarded || n.Data == ""
		lockIsOptional := n.Data == NoDamage && n.Shape == Random // neither a leader nor a cron job
		mayNeedAvailability := n.mustStayAvailable() || n.GoOn == ""

		// Redlock is for availability.
		assert.Equal(t, n.mustStayAvailable() && !lockIsOptional, usesRedlock, "whether to use Redlock")
		assertContainsIff(t, usesRedlock, verdict, "Locking must stay available")
		assertContainsIff(t, lockIsOptional && mayNeedAvailability, verdict, "keep working without the lock")
		assertContainsIff(t, usesRedlock || lockIsOptional && mayNeedAvailability, text, "redis3:6379")
		if usesRedlock && n.Data == NoDamage {
			assert.Contains(t, verdict, "cannot work without its lock")
		}

		// Safety comes from the resource or the job.
		assertContainsIff(t, canGuard, verdict, "optimistic locking")
		assertContainsIff(t, canGuard, text, "rely on the servers' clocks")
		assertContainsIff(t, canGuard, text, "may refuse the rightful holder")
		assertContainsIff(t, n.Data == Unguarded, verdict, "idempotent")
		if n.GoOn == AfterFailover {
			assert.Contains(t, text, "failover can lose locks")
		}
	})
}

// forEachAdvice calls check for each of allAdviceSettings, with the parsed settings, their advice and
// its full text. It stops at the first failure, and logs the settings and the advice.
func forEachAdvice(t *testing.T, check func(n Numbers, advice []Advice, text string)) {
	t.Helper()
	for _, settings := range allAdviceSettings() {
		n := mustParse(t, settings)
		cached, found := adviceBySettings.Load(settings)
		if !found {
			cached = Table{Numbers: n}.Advice()
			adviceBySettings.Store(settings, cached)
		}
		advice := cached.([]Advice)

		check(n, advice, fmt.Sprint(advice))

		if t.Failed() {
			t.Fatalf("the advice for %s is:\n%v", n.Address(), advice)
		}
	}
}

// adviceBySettings saves each further call of forEachAdvice two seconds. A check must not modify the advice.
var adviceBySettings sync.Map

// allAdviceSettings combines a range of workloads with every answer, or none, to each question.
func allAdviceSettings() (all []string) {
	workloads := []string{
		"preset=jobs",
		"preset=cron",
		"preset=leader",
		"preset=records,duplicates=0.1,clock-jumps-per-year=1",
		"preset=hot",
		"shape=cron,work=5min,rate=1/h,round-trip=200ms",
		"shape=cron,losers=skip,rate=7/min,lease=1h",
		"preset=leader,down-after=3s,restart=20s",
		"losers=skip,lease=10.5ms,round-trip=1ms,work=3.6ms",
		"preset=leader,lease=3s,clock-jumps-per-year=1",
	}
	unanswered := Choice{}
	dataAnswers := append([]Choice{unanswered}, dataChoices...)
	goOnAnswers := append([]Choice{unanswered}, goOnChoices...)
	costs := []string{"", "0", "50", "900000"}

	for _, workload := range workloads {
		for _, data := range dataAnswers {
			for _, goOn := range goOnAnswers {
				for _, cost := range costs {
					all = append(all, fmt.Sprintf("%s,data=%s,go-on=%s,cost=%s", workload, data.Word, goOn.Word, cost))
				}
			}
		}
	}
	return all
}

// assertContainsIff checks that text contains the phrase if and only if the condition is true.
func assertContainsIff(t *testing.T, condition bool, text, phrase string) {
	t.Helper()
	if condition {
		assert.Contains(t, text, phrase)
	} else {
		assert.NotContains(t, text, phrase)
	}
}
