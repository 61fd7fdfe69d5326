//go:build unix

package main

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/check"
	"github.com/quorumlock/quorumlock/chaos/live/soak"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestConcludeSoakReturnsTheStatusOfTheVerdict(t *testing.T) {
	damaged := soak.Counts{StreamingVerdict: check.StreamingVerdict{Verdict: check.Verdict{Corruptions: 1, LostUpdates: 1}}}
	for _, test := range []struct {
		name    string
		guard   chaos.Guard
		outcome chaos.Outcome
		counts  soak.Counts
		grown   string
		want    error
		says    string
	}{
		{"no damage with a guard", chaos.GuardReadsWrites, chaos.Holds, soak.Counts{}, "", nil, "holds, as expected"},
		{"damage with a guard", chaos.GuardReadsWrites, chaos.Breaks, damaged, "", status(unexpected), "EXPECTED holds"},
		{"damage without a guard", chaos.NoGuard, chaos.Breaks, damaged, "", nil, "breaks, as expected"},
		{"no damage without a guard", chaos.NoGuard, chaos.Holds, soak.Counts{}, "", status(unexpected), "holds, EXPECTED breaks"},
		{"too short", chaos.GuardReadsWrites, chaos.Inconclusive, soak.Counts{}, "", status(inconclusive), "no client outlived its lease"},
		{"the harness grows", chaos.GuardReadsWrites, chaos.Holds, soak.Counts{}, "99 more goroutines", status(unexpected), "POSSIBLE LEAK: 99 more goroutines"},
	} {
		var out bytes.Buffer
		s := soak.Config{Scheme: chaos.Scheme{Name: "redlock"}, Guard: test.guard}
		r := soak.Result{Counts: test.counts, Outcome: test.outcome, Growth: test.grown, FinalFootprint: soak.Footprint{Goroutines: 1}}
		if got := concludeSoak(&out, s, r); !errors.Is(got, test.want) || !strings.Contains(out.String(), test.says) {
			t.Errorf("%s: %v, want %v and %q:\n%s", test.name, got, test.want, test.says, &out)
		}
	}
}

func TestReportSoakPrintsALineEachMinute(t *testing.T) {
	var out bytes.Buffer
	tell := reportSoak(&out, 3*time.Minute)
	for second := range 150 {
		tell(soak.Counts{Took: time.Duration(second) * time.Second})
	}
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	if len(lines) != 2 || !strings.HasPrefix(lines[1], "2m0s done, 1m0s left: 0 grants") {
		t.Errorf("%q", lines)
	}
}

// This test must not be parallel. Its masters are goroutines of this process, and beside a test that keeps the
// processors busy they answer too late, so that no client gets the lock.
func TestSoakWithoutCorruptionLeavesNoFiles(t *testing.T) {
	folder := soakUntilALeaseIsOutlived(t, "embedded", func() {})
	if left, err := filepath.Glob(filepath.Join(folder, "soak", "*")); len(left) > 0 || err != nil {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// soakUntilALeaseIsOutlived runs a soak that must hold. It interrupts the soak when a holder has outlived its lease and await has
// returned. An earlier interrupt would make the soak inconclusive.
func soakUntilALeaseIsOutlived(t *testing.T, nodes string, await func()) (folder string) {
	const seed = 202398 // it stops both clients past their leases in the first second
	flags := soakFlags{minutes: 60, nodes: nodes, yes: true, scheme: "redlock", guard: "reads+writes", clients: 2, seed: seed, out: t.TempDir()}
	ctx, interrupt := context.WithCancel(testenv.Bounded(t))
	ended := make(chan error, 1)
	go func() { ended <- flags.run(ctx, t.Output()) }()
	defer func() {
		interrupt()
		testenv.NoError(t, <-ended)
	}()
	testenv.Eventually(t, "a holder outlives its lease", func() bool {
		files, _ := filepath.Glob(filepath.Join(flags.out, "soak", "*", soak.EventsFile))
		return slices.ContainsFunc(files, func(file string) bool {
			events, _ := os.ReadFile(file)
			return bytes.Contains(events, []byte("past its lease: cleared"))
		})
	})
	await()
	return flags.out
}
