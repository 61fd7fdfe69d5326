//go:build long

package embedded_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func startMaster(t *testing.T) *masters.Master {
	return masterstest.Start(t, masters.Config{Kind: embedded.Kind, N: 1})[0]
}

func TestStepClockAppliesToScripts(t *testing.T) {
	m := startMaster(t)
	_, err := m.StepClock(testenv.Bounded(t), time.Hour)
	testenv.NoError(t, err)
	const script = `redis.call('SET', KEYS[1], '1', 'PX', '600000')
local now = redis.call('TIME')
return {now[1], redis.call('PTTL', KEYS[1]) > 0 and 'held' or 'free'}`
	got := strings.Fields(masterstest.Do(t, m.Client(), "EVAL", script, "1", "lock"))
	var sec int64
	if _, err := fmt.Sscan(got[0], &sec); err != nil {
		t.Fatal(err)
	}
	if ahead := time.Until(time.Unix(sec, 0)); ahead < 59*time.Minute {
		t.Errorf("the script's clock is %v ahead, want about an hour", ahead)
	}
	if got[1] != "held" {
		t.Error("the key has expired at once")
	}
}

func TestTTLsRunAtTheRateOfTheClockUnderLoad(t *testing.T) {
	m := startMaster(t)
	begun := time.Now()
	masterstest.Do(t, m.Client(), "SET", "lock", "1", "PX", "600000")
	var clients sync.WaitGroup
	for range 8 {
		clients.Go(func() {
			for range 50 {
				if err := m.Client().Eval(testenv.Bounded(t), "return redis.call('PTTL', KEYS[1])", []string{"lock"}).Err(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	clients.Wait()
	left, err := m.Client().PTTL(testenv.Bounded(t), "lock").Result()
	testenv.NoError(t, err)
	gone := 10*time.Minute - left
	if passed := time.Since(begun); gone > passed+time.Millisecond {
		t.Errorf("the TTL became shorter by %v in %v", gone, passed)
	}
}

func TestRunIDChangesWithARestart(t *testing.T) {
	m := masterstest.Start(t, masters.Config{Kind: embedded.Kind, N: 1, Persistence: masters.AOFAlways})[0]
	runID := func(section ...string) string {
		return m.Client().InfoMap(t.Context(), section...).Item("Server", "run_id")
	}
	first := runID()
	if again := runID("server"); first == "" || again != first {
		t.Errorf("the run_id is %q, and then %q", first, again)
	}
	testenv.NoError(t, m.Kill(t.Context()))
	testenv.NoError(t, m.Restart(t.Context()))
	if next := runID(); next == "" || next == first {
		t.Errorf("the run_id is %q, and %q after a restart", first, next)
	}
}
