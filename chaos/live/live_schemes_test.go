//go:build long || full

package live_test

import (
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/redlock"
)

// inTurn lets two clients acquire the lock in turn, and try it while the other has it. The lease is long, so that only a release
// can let the other client in.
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
			pool := newPool(t, embedded.KindWithUptime(5*time.Hour)) // some schemes ignore young masters
			result, err := live.Play(bounded(t), live.Run{Pool: pool, Scenario: inTurn, Scheme: scheme, Guard: chaos.NoGuard})
			must(t, err)
			want := chaos.Holds
			if scheme.Name == "no-lock" || scheme.Name == "local-mutex" {
				want = chaos.Breaks // they do not keep other processes out
			}
			if result.Err != nil || !result.Available || result.Verdict.Outcome != want {
				t.Errorf("%+v, not reached because of: %v, available afterwards: %v\n%s",
					result.Verdict, result.Err, result.Available, result.History)
			}
			tokens := map[int16]redlock.Token{} // by slot
			for _, e := range result.History {
				if e.Kind == chaos.Acquired {
					if last := tokens[e.Slot]; last != 0 && e.Token <= last {
						t.Errorf("token %d comes after %d", e.Token, last)
					}
					tokens[e.Slot] = e.Token
				}
			}
		})
	}
}

// These schemes do not check the time after the masters have replied.
func TestPauseInAcquireBreaksSchemesThatIgnoreTheTime(t *testing.T) {
	for _, scheme := range []string{"blind-del", "redlock-naive"} {
		t.Run(scheme, func(t *testing.T) {
			result := runScenario(t, newPool(t, embedded.Kind), "pause-in-acquire", scheme, chaos.NoGuard)
			if result.Verdict.Outcome != chaos.Breaks || result.Verdict.Overlaps == 0 || result.Verdict.LostUpdates == 0 {
				t.Errorf("%+v, not reached because of: %v\n%s", result.Verdict, result.Err, result.History)
			}
		})
	}
}
