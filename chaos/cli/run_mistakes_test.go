//go:build unix

package cli

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/external/testlock"
	"github.com/quorumlock/quorumlock/chaos/internal/suite"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// A lockCase runs a lock from package testlock through a scenario.
type lockCase struct {
	masters  int
	variants string // the lock's bugs and quirks, separated by spaces
	scenario string
	want     string // text that the output must contain

	afterBasics bool // the basic rules run first, as in a run of all scenarios
}

// oneMaster is the number of masters of a plain Redis lock.
const oneMaster = 1

// allScenarios takes the place of a scenario name to run all of them.
const allScenarios = ""

// All scenarios are requested, but the first one already reveals the bug, so chaos runs no others.
func TestRunStopsALockThatBreaksABasicRule(t *testing.T) {
	t.Parallel()
	lock := testlock.Command(oneMaster, "no-nx") // overwrites another holder's key

	assertVerdict(t, lock, allScenarios, unexpected, "tested 1 combination of")
}

// chaos must not stop before it can give the advice that fits this bug.
func TestRunContinuesUntilARuleExplainsAnEarlyExpiry(t *testing.T) {
	t.Parallel()
	lock := testlock.Command(oneMaster, "half-lease") // its key expires too early

	assertVerdict(t, lock, allScenarios, unexpected, "last for the whole lease")
}

// assertVerdicts calls assertVerdict for each case, several at a time. They mostly wait for leases, so
// the number of CPUs is not the limit.
func assertVerdicts(t *testing.T, parallelism int, want status, cases []lockCase) {
	var running sync.WaitGroup
	slots := make(chan struct{}, parallelism)
	for _, c := range cases {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(fmt.Sprint(c.masters, " ", c.variants), func(t *testing.T) {
				options := suite.Options{Scenario: c.scenario}
				if c.afterBasics {
					options = suite.Options{Omit: func(s chaos.Scenario) bool { return !s.Basic && s.Name != c.scenario }}
				}
				assertVerdictWith(t, testlock.Command(c.masters, c.variants), options, want, c.want)
			})
		})
	}
	running.Wait()
}

// assertVerdict tests a lock program, and checks the exit status and that the output contains wantText. The output
// must blame the lock if and only if the wanted status is unexpected.
func assertVerdict(t *testing.T, command, scenario string, want status, wantText string) {
	t.Helper()
	assertVerdictWith(t, command, suite.Options{Scenario: scenario}, want, wantText)
}

// assertVerdictWith is assertVerdict for the scenarios that options select.
func assertVerdictWith(t *testing.T, command string, options suite.Options, want status, wantText string) {
	t.Helper()
	nodes := "embedded"
	if options.Scenario == allScenarios { // some scenarios need real masters
		nodes = "process"
		testenv.RedisServer(t)
	}
	options.Locks, options.Scheme = []string{"mine=" + command}, "mine"
	options.Guard, options.Resource, options.Jobs = "no-guard", "memory", 8
	var out strings.Builder

	err := runSuite(t.Context(), &out, runFlags{nodes: nodes, out: t.TempDir(), Options: options})

	got := status(asExpected)
	if err != nil {
		require.ErrorAs(t, err, &got, "output:\n%s", &out)
	}
	assert.Equal(t, want, got, "exit status")

	const blame = `Bugs \(a correct lock|Bug in lock mine`
	unwrapped := strings.Join(strings.Fields(out.String()), " ")
	assert.Contains(t, unwrapped, wantText)
	if want == unexpected {
		assert.Regexp(t, blame, unwrapped)
		assert.Regexp(t, `^FAILED: `, lastLineOf(out.String()))
	} else {
		assert.NotRegexp(t, blame, unwrapped)
		assert.Regexp(t, `^(PASSED|NO VERDICT): `, lastLineOf(out.String()))
	}
	if t.Failed() {
		t.Logf("output:\n%s", &out)
	}
}
