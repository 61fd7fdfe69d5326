package sim

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// The simulated masters assume that Redis expires a key only after its expiry time has passed.
// (miniredis differs: it expires the key at the start of that millisecond.)
func TestRedisServerKeepsAKeyInTheMillisecondOfItsExpiry(t *testing.T) {
	testenv.RedisServer(t)
	client := masterstest.Start(t, masters.Config{Kind: masters.Process, N: 1, Dir: t.TempDir()})[0].Client()

	// The script sets a key to expire in the previous, the current and the next millisecond. It
	// returns the current millisecond, and one digit for each case: 1 if the key exists.
	const script = `
		local now = redis.call('TIME')
		local ms = now[1] * 1000 + math.floor(now[2] / 1000)
		local lives = ''
		for d = -1, 1 do
			redis.call('SET', KEYS[1], '', 'PXAT', string.format('%.0f', ms + d))
			lives = lives .. redis.call('EXISTS', KEYS[1])
		end
		return {string.format('%.0f', ms), lives}`

	// Expiry inside a script uses the script's start time. That time is known only if a TIME before
	// the script and a TIME inside it fall in the same millisecond, so retry until they do.
	for range 1000 {
		pipe := client.Pipeline()
		timeBefore := pipe.Time(t.Context())
		eval := pipe.Eval(t.Context(), script, []string{"key"})
		_, err := pipe.Exec(t.Context())
		require.NoError(t, err)
		reply, err := eval.StringSlice()
		require.NoError(t, err)

		timeInside, exists := reply[0], reply[1]
		if timeInside == strconv.FormatInt(timeBefore.Val().UnixMilli(), 10) {
			assert.Equal(t, "011", exists, "only the key of the previous millisecond may be gone")
			return
		}
	}
	t.Error("no script ran in the same millisecond as the preceding TIME")
}
