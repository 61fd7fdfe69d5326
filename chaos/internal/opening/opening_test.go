package opening_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/opening"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// simulateClockJump returns the events of the scenario's own script, with Redlock and no guard.
func simulateClockJump(t *testing.T, masters int) chaos.History {
	t.Helper()
	scenario, err := scenarios.ByName(opening.ClockJump)
	require.NoError(t, err)
	lock, err := schemes.ByName("redlock")
	require.NoError(t, err)
	lock, err = schemes.Resize(lock, masters)
	require.NoError(t, err)
	events, _, err := sim.Play(scenario, lock, chaos.NoGuard, nil)
	require.NoError(t, err)
	return events
}

// printClockJump returns the timeline without its timestamps.
func printClockJump(masters int, events chaos.History) string {
	var out strings.Builder
	opening.PrintClockJump(&out, masters, "these servers", events)
	return regexp.MustCompile(` +\d+\.\d\d s  `).ReplaceAllString(out.String(), "")
}

func TestPrintClockJumpTellsKleppmannsExample(t *testing.T) {
	const want = `
A pause breaks any lock that expires. Kleppmann's example against Redlock itself
is a clock jump. Here is its run on these servers, without fencing:
client 1 is partitioned from masters D and E
client 2 is partitioned from masters A and B
client 1 reaches A, B and C, and gets the lock
client 1 reads 0
master C's clock jumps by 8 s, so the lock's key expires there
client 2 reaches C, D and E, and gets the lock: both now hold it
client 2 reads 0
client 2 writes 1
client 1 writes 1, overwriting the other client's update
  => LOST UPDATE: the store accepted 2 writes, but the counter is 1.
`

	assert.Equal(t, want, printClockJump(5, simulateClockJump(t, 5)))
}

func TestPrintClockJumpNamesTheMastersOfItsRun(t *testing.T) {
	text := printClockJump(3, simulateClockJump(t, 3))

	assert.Contains(t, text, "client 1 is partitioned from master C\n")
	assert.Contains(t, text, "client 1 reaches A and B,")
	assert.Contains(t, text, "master B's clock jumps")
	assert.Contains(t, text, "client 2 reaches B and C,")
}

// With four masters, two majorities share two masters, so one clock jump does no harm.
func TestPrintClockJumpPrintsNothingWithoutALostUpdate(t *testing.T) {
	assert.Empty(t, printClockJump(4, simulateClockJump(t, 4)))
}

func TestPrintClockJumpClaimsOnlyWhatTheEventsShow(t *testing.T) {
	tests := []struct {
		name   string
		change func(*chaos.Event)
		claim  string
	}{
		{name: "the key was not seen to expire", change: func(e *chaos.Event) { e.KeyLost = false }, claim: "key expires"},
		{name: "the first lease had expired", change: func(e *chaos.Event) { e.Until = time.Nanosecond }, claim: "both"},
		{
			name: "the first client had left",
			change: func(e *chaos.Event) {
				if e.Actor == "1" && e.Kind == chaos.Read {
					e.Kind = chaos.Left
				}
			},
			claim: "both",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			events := simulateClockJump(t, 5)
			for i := range events {
				tt.change(&events[i])
			}

			text := printClockJump(5, events)

			assert.Contains(t, text, "LOST UPDATE")
			assert.NotContains(t, text, tt.claim)
		})
	}
}
