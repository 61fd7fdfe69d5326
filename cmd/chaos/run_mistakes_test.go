//go:build unix

package main

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/external/testlock"
	"github.com/quorumlock/quorumlock/chaos/suite"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// A lockCase is a lock of package testlock, with a scenario and what the output must contain.
type lockCase struct {
	masters                  int
	variants, scenario, says string
}

func TestRunStopsALockThatBreaksABasicRule(t *testing.T) {
	t.Parallel()
	assertVerdicts(t, 1, unexpected, []lockCase{{1, "no-nx", "", "1 combination run"}})
}

func TestRunContinuesUntilARuleSaysWhyTheKeysExpireEarly(t *testing.T) {
	t.Parallel()
	assertVerdicts(t, 1, unexpected, []lockCase{{1, "half-lease", "", "last for the whole lease"}})
}

// assertVerdicts plays several locks at once. They mostly wait for leases, so the number of CPUs is not the limit.
func assertVerdicts(t *testing.T, atOnce int, want status, cases []lockCase) {
	var playing sync.WaitGroup
	slots := make(chan struct{}, atOnce)
	for _, c := range cases {
		slots <- struct{}{}
		playing.Go(func() {
			defer func() { <-slots }()
			t.Run(fmt.Sprint(c.masters, " ", c.variants), func(t *testing.T) {
				assertVerdict(t, testlock.Command(c.masters, c.variants), c.scenario, want, c.says)
			})
		})
	}
	playing.Wait()
}

var verdictLine = regexp.MustCompile(`^(PASSED|FAILED|NO VERDICT): `)

func assertVerdict(t *testing.T, command, scenario string, want status, says string) {
	t.Helper()
	nodes := "embedded"
	if scenario == "" { // some scenarios need real masters
		nodes = "process"
		testenv.RedisServer(t)
	}
	var out strings.Builder
	err := runSuite(t.Context(), &out, runFlags{nodes: nodes, out: t.TempDir(), Options: suite.Options{Scenario: scenario, Scheme: "mine", Guard: "no-guard", Resource: "memory", Jobs: 8, Locks: []string{"mine=" + command}}})
	got, isStatus := errors.AsType[status](err)
	if err != nil && !isStatus {
		t.Fatalf("%v\n%s", err, &out)
	}
	text := strings.Join(strings.Fields(out.String()), " ")
	blamed := strings.Contains(text, "Bugs (a correct lock") || strings.Contains(text, "Bug in lock mine")
	if got != want || blamed != (want == unexpected) || !strings.Contains(text, says) {
		t.Errorf("%v, want %v and %q:\n%s", got, want, says, &out)
	}
	last := lastLineOf(out.String())
	if strings.HasPrefix(last, "FAILED") != (want == unexpected) || !verdictLine.MatchString(last) {
		t.Errorf("the last line is %q", last)
	}
}
