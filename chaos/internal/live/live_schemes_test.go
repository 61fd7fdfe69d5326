//go:build long

package live_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/live"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

// In the scenario inTurn, two clients acquire the lock in turn, and each tries it while the other
// holds it. The lease is long, so only a release can let the other client in.
var inTurn = chaos.Scenario{
	Name: "in-turn",
	TTL:  time.Minute,
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		one.Acquire()
		one.Check()
		two.TryAcquire()
		one.Leave()
		two.Leave() // if it got the lock
		two.Acquire()
		two.Check()
		one.TryAcquire()
		two.Leave()
	},
}

func TestPlayLetsProcessesAcquireInTurnWithEveryScheme(t *testing.T) {
	for _, scheme := range schemes.All() {
		t.Run(scheme.Name, func(t *testing.T) {
			pool := masterstest.NewPool(t, embedded.KindWithUptime(5*time.Hour)) // some schemes ignore young masters
			want := chaos.Holds
			if scheme.Name == "no-lock" || scheme.Name == "local-mutex" {
				want = chaos.Breaks // they do not keep other processes out
			}
			run := live.Run{Pool: pool, Scenario: inTurn, Scheme: scheme, Guard: chaos.NoGuard}

			result, err := live.Play(testenv.Bounded(t), run)

			require.NoError(t, err)
			assertOutcome(t, want, result)
			assert.True(t, result.Available, describe(result))
			assertTokensIncrease(t, result.History)
		})
	}
}

// assertTokensIncrease checks that the tokens of each slot increase, if the scheme has tokens.
func assertTokensIncrease(t *testing.T, history chaos.History) {
	t.Helper()
	lastOfSlot := map[int16]redlock.Token{}
	for _, e := range history {
		if e.Kind != chaos.Acquired {
			continue
		}
		if last := lastOfSlot[e.Slot]; last != 0 {
			assert.Greater(t, e.Token, last, "history:\n%s", history)
		}
		lastOfSlot[e.Slot] = e.Token
	}
}

// These schemes do not check the time after the masters have replied.
func TestPauseInAcquireBreaksSchemesThatIgnoreTheTime(t *testing.T) {
	for _, scheme := range []string{"blind-del", "redlock-naive"} {
		t.Run(scheme, func(t *testing.T) {
			result := runScenario(t, masterstest.NewPool(t, embedded.Kind), "pause-in-acquire", scheme, chaos.NoGuard)

			assert.Equal(t, chaos.Breaks, result.Verdict.Outcome, describe(result))
			assert.Positive(t, result.Verdict.Overlaps, describe(result))
			assert.Positive(t, result.Verdict.LostUpdates, describe(result))
		})
	}
}
