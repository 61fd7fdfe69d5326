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
	playLocks(t, 1, unexpected, []lockCase{{1, "no-nx", "", "1 combination played"}})
}

func TestRunDoesNotBlameACorrectLock(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	playLocks(t, 8, asExpected, []lockCase{
		{1, "looks-first", "acquire-race", "holds, as expected"},
		{5, "in-turn", "acquire-race", "holds, as expected"},
		{1, "unchecked", "pause-in-acquire", "holds, as expected"},
		{1, "rounds-up", "release-race", "holds, as expected"},
		{1, "master-time", "release-race", "holds, as expected"},
		{5, "in-turn", "partition-asymmetric", "holds, as expected"},
		{3, "in-turn", "silent-master", "holds, as expected"},
		{3, "", "own-late-release", "holds, as expected"},
		{1, "reentrant", "second-acquire", "holds, as expected"},
		{3, "stored-tokens", "token-order", "holds, as expected"},
		{5, "retries", "retried-votes", "holds, as expected"},
		{5, "retries fail-fast", "retried-votes", "holds, as expected"},
		{4, "retries in-turn", "retried-votes", "holds, as expected"},
		{5, "retries", "late-grant", "holds, as expected"},
		{5, "fail-fast", "extend-lost-keys", "holds, as expected"},
		{5, "restores-keys", "extend-lost-keys", "holds, as expected"},
		{3, "small-drift", "drift-allowance", "holds, as expected"},
		{3, "small-drift", "extend-drift-allowance", "holds, as expected"},
		{5, "fail-fast", "minority-taken", "holds, as expected"},
		{5, "fail-fast", "extend-with-minority-lost", "holds, as expected"},
		{5, "retries fail-fast", "cleanup-after-refusal", "holds, as expected"},
		{3, "in-turn", "cleanup-after-late-grant", "holds, as expected"},
		{3, "retries in-turn", "cleanup-after-late-grant", "holds, as expected"},
		{3, "restores-keys", "extend-past-lease", "holds, as expected"},
		{5, "breaker", "keep-trying-on-minority", "holds, as expected"},
		{5, "breaker", "masters-die-in-turn", "holds, as expected"},
		{1, "breaker", "masters-die-in-turn", "holds, as expected"},
		{4, "breaker", "extend-after-failures", "holds, as expected"},
		{3, "breaker", "masters-return", "holds, as expected"},
		{3, "breaker", "release-after-failures", "holds, as expected"},
		{5, "retries in-turn", "partition-asymmetric", "turn off the lock's retries"},
		{3, "no-extend", "extend-past-lease", "not possible"},
		{3, "master-time", "retried-votes", "not possible"},
		{1, "no-extend", "extend-race", "not possible"},
	})
}

func TestRunDoesNotBlameRedisPy(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	playLock(t, redisPy(t), "pause-in-acquire", asExpected, "holds, as expected")
}

func redisPy(t *testing.T) string {
	return testenv.Python(t, "redis") + " ../../chaos/external/examples/redis_py.py"
}

// playLocks plays several locks at once. They mostly wait for leases, so the number of CPUs is not the limit.
func playLocks(t *testing.T, atOnce int, want status, cases []lockCase) {
	var playing sync.WaitGroup
	slots := make(chan struct{}, atOnce)
	for _, c := range cases {
		slots <- struct{}{}
		playing.Go(func() {
			defer func() { <-slots }()
			t.Run(fmt.Sprint(c.masters, " ", c.variants), func(t *testing.T) {
				playLock(t, testlock.Command(c.masters, c.variants), c.scenario, want, c.says)
			})
		})
	}
	playing.Wait()
}

var verdictLine = regexp.MustCompile(`^(PASSED|FAILED|NO VERDICT): `)

func playLock(t *testing.T, command, scenario string, want status, says string) {
	t.Helper()
	nodes := "embedded"
	if scenario == "" { // some scenarios need real masters
		nodes = "process"
		testenv.RedisServer(t)
	}
	var out strings.Builder
	err := play(t.Context(), &out, runFlags{nodes: nodes, out: t.TempDir(), Options: suite.Options{Scenario: scenario, Scheme: "mine", Guard: "no-guard", Resource: "memory", Jobs: 8, Locks: []string{"mine=" + command}}})
	got, isStatus := errors.AsType[status](err)
	if err != nil && !isStatus {
		t.Fatalf("%v\n%s", err, &out)
	}
	text := strings.Join(strings.Fields(out.String()), " ")
	blamed := strings.Contains(text, "Mistakes of a lock")
	if got != want || blamed != (want == unexpected) || !strings.Contains(text, says) {
		t.Errorf("%v, want %v and %q:\n%s", got, want, says, &out)
	}
	last := lastLineOf(out.String())
	if strings.HasPrefix(last, "FAILED") != (want == unexpected) || !verdictLine.MatchString(last) {
		t.Errorf("the last line is %q", last)
	}
}
