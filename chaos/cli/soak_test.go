//go:build unix

package cli

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/soak"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// A soak is a long run under random faults. It must corrupt the data without a guard, and must not with one, so
// a soak that holds without a guard is unexpected too.
func TestConcludeSoakMapsEachVerdictToAnExitStatus(t *testing.T) {
	corrupted := soak.Counts{
		Corruptions: 1, LostUpdates: 1,
	}

	tests := []struct {
		name     string
		guard    chaos.Guard
		outcome  chaos.Outcome
		counts   soak.Counts
		growth   string
		want     error
		wantText string
	}{
		{
			name:     "no corruption with a guard",
			guard:    chaos.GuardReadsWrites,
			outcome:  chaos.Holds,
			want:     nil,
			wantText: "holds, as expected",
		},
		{
			name:     "no corruption with a guard that rarely fails",
			guard:    chaos.GuardWrites,
			outcome:  chaos.Holds,
			want:     nil,
			wantText: "holds, but this guard has a gap",
		},
		{
			name:     "corruption with a guard",
			guard:    chaos.GuardReadsWrites,
			outcome:  chaos.Breaks,
			counts:   corrupted,
			want:     status(unexpected),
			wantText: "EXPECTED holds",
		},
		{
			name:     "corruption without a guard",
			guard:    chaos.NoGuard,
			outcome:  chaos.Breaks,
			counts:   corrupted,
			want:     nil,
			wantText: "breaks, as expected",
		},
		{
			name:     "no corruption without a guard",
			guard:    chaos.NoGuard,
			outcome:  chaos.Holds,
			want:     status(unexpected),
			wantText: "holds, EXPECTED breaks",
		},
		{
			name:     "too short",
			guard:    chaos.GuardReadsWrites,
			outcome:  chaos.Inconclusive,
			want:     status(inconclusive),
			wantText: "no client outlived its lease",
		},
		{
			name:     "goroutine leak",
			guard:    chaos.GuardReadsWrites,
			outcome:  chaos.Holds,
			growth:   "99 more goroutines",
			want:     status(unexpected),
			wantText: "POSSIBLE LEAK: 99 more goroutines",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var out bytes.Buffer
			s := soak.Config{Scheme: chaos.Scheme{Name: "redlock"}, Guard: tt.guard}
			r := soak.Result{
				Counts:         tt.counts,
				Outcome:        tt.outcome,
				Growth:         tt.growth,
				FinalFootprint: soak.Footprint{Goroutines: 1}, // a zero value would mean that growth was not measured
			}

			err := concludeSoak(&out, s, r)

			assert.ErrorIs(t, err, tt.want)
			assert.Contains(t, out.String(), tt.wantText)
		})
	}
}

func TestConcludeSoakExpectsALockWithoutTokensToBreakATokenGuard(t *testing.T) {
	config := soak.Config{Scheme: chaos.Scheme{Name: "redlock-published/3"}, Guard: chaos.GuardWrites}

	err := concludeSoak(new(bytes.Buffer), config, soak.Result{Outcome: chaos.Holds})

	assert.ErrorIs(t, err, status(unexpected))
}

func TestReportSoakPrintsALineEachMinute(t *testing.T) {
	var out bytes.Buffer
	onProgress := reportSoak(&out, 3*time.Minute)

	for second := range 150 { // two and a half minutes
		onProgress(soak.Counts{Took: time.Duration(second) * time.Second})
	}

	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	require.Len(t, lines, 2)
	assert.Regexp(t, "^2m0s done, 1m0s left: 0 grants", lines[1])
}

// This test must not be parallel. Its masters are goroutines of this process, and beside a test that keeps the
// processors busy they answer too late, so that no client gets the lock.
func TestSoakWithoutCorruptionLeavesNoFiles(t *testing.T) {
	folder := soakUntilALeaseIsOutlived(t, "embedded", func() {})

	left, err := filepath.Glob(filepath.Join(folder, "soak", "*"))
	require.NoError(t, err)
	assert.Empty(t, left)
}

// soakUntilALeaseIsOutlived runs a soak that must hold. It interrupts the soak when a holder has outlived its lease
// and await has returned. An earlier interrupt would make the soak inconclusive.
func soakUntilALeaseIsOutlived(t *testing.T, nodes string, await func()) (folder string) {
	const seed = 202398 // this seed pauses both clients past their leases in the first second
	flags := soakFlags{
		minutes: 60, // the interrupt comes long before
		nodes:   nodes,
		yes:     true,
		scheme:  "redlock",
		guard:   "reads+writes",
		clients: 2,
		seed:    seed,
		out:     t.TempDir(),
	}

	ctx, interrupt := context.WithCancel(testenv.Bounded(t))
	ended := make(chan error, 1)
	go func() { ended <- flags.run(ctx, t.Output()) }()
	defer func() {
		interrupt()
		require.NoError(t, <-ended)
	}()

	testenv.Eventually(t, "a holder outlives its lease", func() bool {
		return soakHasLogged(flags.out, "past its lease: cleared")
	})
	await()
	return flags.out
}

// soakHasLogged reports whether the events of a soak in this folder contain text yet.
func soakHasLogged(folder, text string) bool {
	files, _ := filepath.Glob(filepath.Join(folder, "soak", "*", soak.EventsFile))
	return slices.ContainsFunc(files, func(file string) bool {
		events, _ := os.ReadFile(file)
		return bytes.Contains(events, []byte(text))
	})
}

func TestSoakRefusesOnlyWhatItWouldMisjudge(t *testing.T) {
	misjudged := map[string][]chaos.Guard{
		"redlock":            nil,
		"redlock-shared/3":   {chaos.GuardReadsWrites},
		"redlock-slots":      {chaos.GuardWrites},
		"majority-semaphore": chaos.AllGuards(),
	}
	for scheme, want := range misjudged {
		var refused []chaos.Guard
		for _, guard := range chaos.AllGuards() {
			flags := soakFlags{scheme: scheme, guard: string(guard), clients: 4, minutes: 1}
			if _, err := flags.check(); err != nil {
				refused = append(refused, guard)
			}
		}

		assert.Equal(t, want, refused, scheme)
	}
}
