package simredis

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// conversions passes each type of reply from Redis to Lua, and back.
const conversions = `
local refused = redis.pcall('SET', KEYS[1], 'v', 'PX', 'soon')
local done = redis.call('SET', KEYS[1], ARGV[1], 'PX', 3600000)
local missing = redis.call('GET', 'missing')
return {refused.err, done, done.ok, type(missing), missing, true, 2.9,
  redis.call('MGET', KEYS[1], 'missing'), #redis.call('TIME'),
  string.format('%.0f', 2 ^ 53 - 1), ('007'):match('^0*(%d+)$') + 0, nil, 'after nil'}`

// hoursLeft is a command that returns the TTL of k in whole hours, so that the reply does not depend
// on how fast the test runs.
var hoursLeft = []any{"EVAL", "return math.ceil(redis.call('PTTL', KEYS[1]) / 3600000)", "1", "k"}

// TTLs in milliseconds.
const oneHour, twoHours = "3600000", "7200000"

// commands run in this order, on the simulated server and on a real one. The list has no expected
// replies, because the real server supplies them.
var commands = [][]any{
	// A missing key.
	{"PING"},
	{"GET", "k"},
	{"PTTL", "k"},
	{"PEXPIRE", "k", "100"},
	{"DEL", "k"},
	{"SET", "k", "a", "XX"},

	// A key without a TTL.
	{"SET", "k", "a", "NX"},
	{"SET", "k", "b", "NX"},
	{"GET", "k"},
	{"PTTL", "k"},

	// Setting, keeping and clearing a TTL.
	{"PEXPIRE", "k", oneHour},
	hoursLeft,
	{"SET", "k", "b", "XX", "KEEPTTL"},
	hoursLeft,
	{"SET", "k", "c"},
	{"PTTL", "k"},
	{"SET", "k", "d", "PX", twoHours},
	hoursLeft,

	// Invalid arguments.
	{"SET", "k", "e", "PX", "0"},
	{"SET", "k", "e", "PX", "1.5"},
	{"SET", "k", "e", "NEVER"},
	{"PEXPIRE", "k", "soon"},

	// Reading several keys.
	{"MGET", "k", "missing"},
	{"SCAN", "0", "MATCH", "k*", "COUNT", "1000"},
	{"SCAN", "0", "MATCH", "x*", "COUNT", "1000"},

	// Three ways to delete a key.
	{"SET", "k", "f", "PXAT", "1"}, // expires in 1970
	{"GET", "k"},
	{"SET", "k", "g"},
	{"PEXPIRE", "k", "0"},
	{"GET", "k"},
	{"SET", "k", "h"},
	{"DEL", "k"},

	// A channel without subscribers.
	{"PUBLISH", "channel", "message"},

	// Scripts. The hash is the SHA-1 of "return 1".
	{"EVAL", "return 1", "0"},
	{"EVALSHA", "e0e1f9fabfc9d4800c877a703b823ac0578ff8db", "0"},
	{"EVAL", "return {err = 'MINE no'}", "0"},
	{"EVAL", "return", "0"},
	{"EVAL", conversions, "1", "k", "value"},
	{"GET", "k"},
}

// Tests on simulated masters are only meaningful if those masters reply as real ones do.
func TestServerRepliesAsRedisDoes(t *testing.T) {
	const seed, roundTrip = 1, 0
	testenv.RedisServer(t) // ends the test if Redis is not installed
	addr := masterstest.Start(t, masters.Config{Kind: masters.Process, N: 1, Dir: t.TempDir()})[0].Addr()

	for _, protocol := range []int{2, 3} {
		t.Run(fmt.Sprint("RESP", protocol), func(t *testing.T) {
			network := NewNetwork(seed)
			defer network.Close()
			simulated := network.NewServer().NewLink(roundTrip).Options()
			simulated.Protocol = protocol

			got := collectReplies(t, simulated)
			want := collectReplies(t, &redis.Options{Addr: addr, Protocol: protocol})

			assert.Equal(t, want, got)
		})
	}
}

// collectReplies runs the commands, an unknown script and a subscription on a server, and returns
// one line for each reply.
func collectReplies(t *testing.T, o *redis.Options) (lines []string) {
	t.Helper()
	const noTimeout = -1
	o.ReadTimeout, o.DialTimeout = noTimeout, time.Hour
	ctx, client := testenv.Bounded(t), redis.NewClient(o)
	defer client.Close()

	for _, command := range commands {
		reply, err := client.Do(ctx, command...).Result()
		lines = append(lines, fmt.Sprintf("%.40q: %#v, %v", command, reply, err))
	}

	// Only the prefix of this error is the same on all servers.
	unknownHash := strings.Repeat("0", 40)
	err := client.EvalSha(ctx, unknownHash, nil).Err()
	lines = append(lines, fmt.Sprint(redis.HasErrorPrefix(err, "NOSCRIPT")))

	channel := fmt.Sprint("news", o.Protocol)
	subscription := client.Subscribe(ctx, channel)
	defer subscription.Close()
	recordNextMessage := func() {
		message, err := subscription.Receive(ctx)
		lines = append(lines, fmt.Sprint(message, err))
	}
	recordNextMessage() // the confirmation
	lines = append(lines, client.Publish(ctx, channel, "text").String())
	recordNextMessage() // the message

	// The next subtest uses the same real server.
	require.NoError(t, client.Del(ctx, "k").Err())
	return lines
}

func TestServerClosesAConnectionThatSendsNoCommand(t *testing.T) {
	const seed, roundTrip = 0, 0
	network := NewNetwork(seed)
	defer network.Close()
	conn, err := network.NewServer().NewLink(roundTrip).Dial(t.Context(), "", "")
	require.NoError(t, err)

	_, err = conn.Write([]byte("\x16\x03\r\n")) // starts like a TLS handshake
	require.NoError(t, err)

	_, err = conn.Read(make([]byte, 1))
	require.ErrorIs(t, err, syscall.ECONNRESET)
}
