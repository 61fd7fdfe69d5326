package simredis

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// conversions passes each type of reply from Redis to Lua, and back.
const conversions = `
local refused = redis.pcall('SET', KEYS[1], 'v', 'PX', 'soon')
local done = redis.call('SET', KEYS[1], ARGV[1], 'PX', 3600000)
local missing = redis.call('GET', 'missing')
return {refused.err, done, done.ok, type(missing), missing, true, 2.9, redis.call('MGET', KEYS[1], 'missing'), #redis.call('TIME'),
  string.format('%.0f', 2 ^ 53 - 1), ('007'):match('^0*(%d+)$') + 0, nil, 'after nil'}`

// commands has words between bars. No reply depends on how fast they run.
var commands = []string{
	"PING", "GET|k", "PTTL|k", "PEXPIRE|k|100", "DEL|k", "SET|k|a|XX",
	"SET|k|a|NX", "SET|k|b|NX", "GET|k", "PTTL|k",
	"PEXPIRE|k|3600000", "hours|k", "SET|k|b|XX|KEEPTTL", "hours|k", "SET|k|c", "PTTL|k",
	"SET|k|d|PX|7200000", "hours|k", "SET|k|e|PX|0", "SET|k|e|PX|1.5", "SET|k|e|NEVER", "PEXPIRE|k|soon", "MGET|k|missing",
	"SCAN|0|MATCH|k*|COUNT|1000", "SCAN|0|MATCH|x*|COUNT|1000",
	"SET|k|f|PXAT|1", "GET|k", "SET|k|g", "PEXPIRE|k|0", "GET|k", "SET|k|h", "DEL|k", "PUBLISH|channel|message",
	"EVAL|return 1|0", "EVALSHA|e0e1f9fabfc9d4800c877a703b823ac0578ff8db|0", "EVAL|return {err = 'MINE no'}|0", "EVAL|return|0",
	"EVAL|" + conversions + "|1|k|value", "GET|k",
}

func TestServerRepliesAsRedisDoes(t *testing.T) {
	testenv.RedisServer(t)
	addr := masterstest.Start(t, masters.Config{Kind: masters.Process, N: 1, Dir: t.TempDir()})[0].Addr()
	for _, protocol := range []int{2, 3} {
		network := NewNetwork(1)
		defer network.Close()
		simulated := network.NewServer().NewLink(0).Options()
		simulated.Protocol = protocol
		got, want := collectReplies(t, simulated), collectReplies(t, &redis.Options{Addr: addr, Protocol: protocol})
		for i := range want {
			if got[i] != want[i] {
				t.Errorf("RESP%d:\n got %s\nwant %s", protocol, got[i], want[i])
			}
		}
	}
}

func collectReplies(t *testing.T, o *redis.Options) (lines []string) {
	o.ReadTimeout, o.DialTimeout = -1, time.Hour
	ctx, client := testenv.Bounded(t), redis.NewClient(o)
	defer client.Close()
	for _, command := range commands {
		text := strings.Replace(command, "hours|", "EVAL|return math.ceil(redis.call('PTTL', KEYS[1]) / 3600000)|1|", 1)
		var words []any
		for word := range strings.SplitSeq(text, "|") {
			words = append(words, word)
		}
		reply, err := client.Do(ctx, words...).Result()
		lines = append(lines, fmt.Sprintf("%.40q: %#v, %v", command, reply, err))
	}
	lines = append(lines, fmt.Sprint(redis.HasErrorPrefix(client.EvalSha(ctx, strings.Repeat("0", 40), nil).Err(), "NOSCRIPT")))

	subscription := client.Subscribe(ctx, "news"+fmt.Sprint(o.Protocol))
	defer subscription.Close()
	receive := func() {
		message, err := subscription.Receive(ctx)
		lines = append(lines, fmt.Sprint(message, err))
	}
	receive()
	lines = append(lines, client.Publish(ctx, "news"+fmt.Sprint(o.Protocol), "text").String())
	receive()
	testenv.NoError(t, client.Del(ctx, "k").Err())
	return lines
}

func TestServerClosesAConnectionThatSendsNoCommand(t *testing.T) {
	network := NewNetwork(0)
	defer network.Close()
	conn, err := network.NewServer().NewLink(0).Dial(t.Context(), "", "")
	testenv.NoError(t, err)
	_, err = conn.Write([]byte("\x16\x03\r\n"))
	testenv.NoError(t, err)
	_, err = conn.Read(make([]byte, 1))
	testenv.ErrorIs(t, err, syscall.ECONNRESET)
}
