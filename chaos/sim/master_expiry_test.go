package sim

import (
	"fmt"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// A key of Redis expires when its time is past, so it still lives in the millisecond that it was given. (Miniredis, and
// with it an embedded node, lets go of it as that begins.)

// A script sees one time from its first command to its last. Its own TIME is not before that, and one asked earlier is
// not after it: if both are in one millisecond, so is that.
func TestRedisServerKeepsAKeyInTheMillisecondOfItsExpiry(t *testing.T) {
	testenv.RedisServer(t)
	const script = `
		local now = redis.call('TIME')
		local ms = now[1] * 1000 + math.floor(now[2] / 1000)
		local lives = ''
		for d = -1, 1 do
			redis.call('SET', KEYS[1], '', 'PXAT', string.format('%.0f', ms + d))
			lives = lives .. redis.call('EXISTS', KEYS[1])
		end
		return {string.format('%.0f', ms), lives}`
	client := masterstest.Start(t, masters.Config{Kind: masters.Process, N: 1, Dir: t.TempDir()})[0].Client()
	for range 1000 {
		pipe := client.Pipeline()
		before, after := pipe.Time(t.Context()), pipe.Eval(t.Context(), script, []string{"key"})
		if _, err := pipe.Exec(t.Context()); err != nil {
			t.Fatal(err)
		}
		got, err := after.StringSlice()
		must(t, err)
		if got[0] == fmt.Sprint(before.Val().UnixMilli()) {
			if got[1] != "011" {
				t.Errorf("it lives a millisecond after, at, and before its expiry: %s, want 011", got[1])
			}
			return
		}
	}
	t.Error("a thousand scripts have each begun in another millisecond than the question before")
}
