//go:build long

package embedded_test

import (
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// startMaster starts one embedded master without persistence.
func startMaster(t *testing.T) *masters.Master {
	return masterstest.Start(t, masters.Config{Kind: embedded.Kind, N: 1})[0]
}

func TestStepClockAppliesToScripts(t *testing.T) {
	m := startMaster(t)
	_, err := m.StepClock(testenv.Bounded(t), time.Hour)
	require.NoError(t, err)

	const script = `redis.call('SET', KEYS[1], '1', 'PX', '600000')
local now = redis.call('TIME')
return {now[1], redis.call('PTTL', KEYS[1]) > 0 and 'held' or 'free'}`
	got := strings.Fields(masterstest.Do(t, m.Client(), "EVAL", script, "1", "lock"))

	require.Len(t, got, 2)
	unixTime, keyState := got[0], got[1]
	seconds, err := strconv.ParseInt(unixTime, 10, 64)
	require.NoError(t, err)
	assert.GreaterOrEqual(t, time.Until(time.Unix(seconds, 0)), 59*time.Minute, "how far the script's clock is ahead")
	assert.Equal(t, "held", keyState, "a key set after the step must not expire at once")
}

func TestKeysDoNotExpireEarlyUnderLoad(t *testing.T) {
	const ttl = 10 * time.Minute
	const readTTL = "return redis.call('PTTL', KEYS[1])"
	m := startMaster(t)
	begun := time.Now()
	masterstest.Do(t, m.Client(), "SET", "lock", "1", "PX", ttl.Milliseconds())

	const readers, readsEach = 8, 50
	var clients sync.WaitGroup
	for range readers {
		clients.Go(func() {
			for range readsEach {
				err := m.Client().Eval(testenv.Bounded(t), readTTL, []string{"lock"}).Err()
				if !assert.NoError(t, err) {
					return
				}
			}
		})
	}
	clients.Wait()

	left, err := m.Client().PTTL(testenv.Bounded(t), "lock").Result()
	require.NoError(t, err)
	const rounding = time.Millisecond
	assert.LessOrEqual(t, ttl-left, time.Since(begun)+rounding, "the TTL must not shrink faster than time passes")
}

func TestRunIDChangesWithARestart(t *testing.T) {
	m := masterstest.Start(t, masters.Config{Kind: embedded.Kind, N: 1, Persistence: masters.AOFAlways})[0]
	runID := func(section ...string) string {
		return m.Client().InfoMap(t.Context(), section...).Item("Server", "run_id")
	}
	before := runID()
	assert.NotEmpty(t, before)
	assert.Equal(t, before, runID("server"), "INFO and INFO server must agree")

	require.NoError(t, m.Kill(t.Context()))
	require.NoError(t, m.Restart(t.Context()))

	after := runID()
	assert.NotEmpty(t, after)
	assert.NotEqual(t, before, after)
}
