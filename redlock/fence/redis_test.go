package fence_test

import (
	"cmp"
	"context"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/lockctx"
	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// A repeatHook sends each script call twice, as go-redis does if a reply is lost. It calls meanwhile
// between the two.
type repeatHook struct {
	redis.Hook
	meanwhile func()
}

func (h repeatHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if err := next(ctx, cmd); err != nil || !strings.HasPrefix(cmd.Name(), "eval") {
			return err
		}
		h.meanwhile()
		return next(ctx, cmd)
	}
}

func (h repeatHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h repeatHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

// connectWithRepetition returns a client with a repeatHook.
func connectWithRepetition(t testing.TB, addr string, meanwhile func()) *redis.Client {
	t.Helper()
	client := connect(t, addr)
	client.AddHook(repeatHook{meanwhile: meanwhile})
	return client
}

// assertValue checks that a Get with token finds want.
func assertValue(t *testing.T, v *fence.Redis, token redlock.Token, want string) {
	t.Helper()
	got, found, err := v.Get(testenv.Bounded(t), token)
	require.NoError(t, err)
	assert.True(t, found, "the value must exist")
	assert.Equal(t, want, got)
}

// These clients can send a key to another server, which has not seen its token.
func TestRedisRefusesAClientThatMovesKeys(t *testing.T) {
	addr := startRedis(t)
	ring := redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"one": addr, "two": startRedis(t)}})
	defer ring.Close()
	multi, err := redis.NewMultiDBClient(testenv.Bounded(t), &redis.MultiDBOptions{
		Clients: []redis.MultiDBClientConfig{{Options: &redis.Options{Addr: addr}}},
	})
	require.NoError(t, err)
	defer multi.Close()
	wrappedRing := struct{ *redis.Ring }{ring}

	for _, client := range []redis.Scripter{ring, multi, wrappedRing} {
		v := fence.NewRedis(client, "guarded")

		setErr := v.Set(testenv.Bounded(t), ourToken, "7")
		_, _, getErr := v.Get(testenv.Bounded(t), ourToken)

		assert.ErrorIs(t, setErr, redlock.ErrInvalid, "%T", client)
		assert.ErrorIs(t, getErr, redlock.ErrInvalid, "%T", client)
	}
}

// A Ring with one live shard looks like a single server. But when the other shard recovers, the key
// can move to it, and that shard would accept a stale token.
func TestRedisRefusesARingWhileOnlyOneOfItsShardsIsUp(t *testing.T) {
	up, down := startRedis(t), startRedis(t)
	ring := redis.NewRing(&redis.RingOptions{
		Addrs:              map[string]string{"up": up, "down": down},
		HeartbeatFrequency: time.Millisecond,
		HeartbeatFn:        func(_ context.Context, shard *redis.Client) bool { return shard.Options().Addr == up },
	})
	defer ring.Close()
	testenv.Eventually(t, "the ring has one live shard", func() bool { return ring.Len() == 1 })
	v := fence.NewRedis(ring, "guarded")

	err := v.Set(testenv.Bounded(t), ourToken, "7")

	assert.ErrorIs(t, err, redlock.ErrInvalid)
}

// The options of a Ring do not show the shards that SetAddrs has added.
func TestRedisRefusesARingThatHasGainedAShard(t *testing.T) {
	first := startRedis(t)
	ring := redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"one": first}})
	defer ring.Close()
	ring.SetAddrs(map[string]string{"one": first, "two": startRedis(t)})
	v := fence.NewRedis(ring, "guarded")

	err := v.Set(testenv.Bounded(t), ourToken, "7")

	assert.ErrorIs(t, err, redlock.ErrInvalid)
}

func TestRedisAcceptsARingOfOneShard(t *testing.T) {
	ring := redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"shard": startRedis(t)}})
	defer ring.Close()
	v := fence.NewRedis(ring, "guarded")

	require.NoError(t, v.Set(testenv.Bounded(t), ourToken, "7"))
	require.ErrorIs(t, v.Set(testenv.Bounded(t), earlierToken, "6"), fence.ErrStale)
}

func TestRedisAcceptsARepeatedOperation(t *testing.T) {
	client := connectWithRepetition(t, startRedis(t), func() {})
	v := fence.NewRedis(client, "guarded")

	require.NoError(t, v.Set(testenv.Bounded(t), ourToken, "7"))

	assertValue(t, v, ourToken, "7")
	requireStale(t, v.Set(testenv.Bounded(t), earlierToken, "8"), fence.StaleError{Token: earlierToken, Seen: ourToken})
}

func TestSetSucceedsWhenItsReplyIsLost(t *testing.T) {
	p, err := proxy.New(startRedis(t))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, p.Close()) })
	v := fence.NewRedis(connect(t, p.Addr()), "guarded")
	require.NoError(t, v.Set(testenv.Bounded(t), ourToken, "7"))

	p.LoseReply() // go-redis then sends the command again
	require.NoError(t, v.Set(testenv.Bounded(t), ourToken, "8"))

	assertValue(t, v, ourToken, "8")
}

// The first try of Set stores "7", and a later holder appends to it before the retry. The retry must be
// refused, even though the first try took effect, or it would erase the later write.
func TestSetFailsIfALaterHolderWritesBeforeItsRetry(t *testing.T) {
	addr := startRedis(t)
	later := fence.NewRedis(connect(t, addr), "guarded")
	require.NoError(t, later.Set(testenv.Bounded(t), earlierToken, "6"))
	appendAsLaterHolder := func() {
		found, _, err := later.Get(testenv.Bounded(t), laterToken)
		require.NoError(t, err)
		require.NoError(t, later.Set(testenv.Bounded(t), laterToken, found+" and 8"))
	}
	client := connectWithRepetition(t, addr, appendAsLaterHolder)

	err := fence.NewRedis(client, "guarded").Set(testenv.Bounded(t), ourToken, "7")

	requireStale(t, err, fence.StaleError{Token: ourToken, Seen: laterToken})
	assertValue(t, later, laterToken, "7 and 8")
}

func TestRedisKeepsValueAndTokenInOneKey(t *testing.T) {
	client := connect(t, startRedis(t))
	v := fence.NewRedis(client, "guarded")

	require.NoError(t, v.Set(testenv.Bounded(t), ourToken, "7"))
	keys, err := client.Keys(testenv.Bounded(t), "*").Result()
	require.NoError(t, err)
	assert.Equal(t, []string{"guarded"}, keys)

	require.NoError(t, client.Del(testenv.Bounded(t), "guarded").Err())
	_, found, err := v.Get(testenv.Bounded(t), 1)
	assert.NoError(t, err, "deleting the key must delete the token")
	assert.False(t, found, "deleting the key must delete the value")
}

func TestSetStoresAnyText(t *testing.T) {
	v := fence.NewRedis(connect(t, startRedis(t)), "guarded")

	texts := []string{
		"",
		"\x00\xff\r\n",
		strings.Repeat("x", 1<<16),
		"stale", // the word with which the script reports a refusal
	}
	for _, text := range texts {
		require.NoError(t, v.Set(testenv.Bounded(t), 1, text))
		assertValue(t, v, 1, text)
	}
}

func TestRedisRefusesAKeyWithOtherData(t *testing.T) {
	client := connect(t, startRedis(t))
	v := fence.NewRedis(client, "guarded")
	assertRefused := func(t *testing.T) {
		_, _, getErr := v.Get(testenv.Bounded(t), ourToken)
		assert.Error(t, getErr)
		assert.NotErrorIs(t, getErr, fence.ErrStale)

		setErr := v.Set(testenv.Bounded(t), ourToken, "7")
		assert.Error(t, setErr)
		assert.NotErrorIs(t, setErr, fence.ErrStale)
	}

	t.Run("plain string", func(t *testing.T) {
		require.NoError(t, client.Set(testenv.Bounded(t), "guarded", "plain", 0).Err())

		assertRefused(t)
	})

	// The guard stores a hash, whose field "mark" has the largest token.
	const tooLarge = "9007199254740992" // 2^53
	invalidMarks := []string{"", "x", "-1", " 1", "0x10", "1e3", "1.5", tooLarge}
	for _, mark := range invalidMarks {
		t.Run("invalid stored token "+mark, func(t *testing.T) {
			require.NoError(t, client.Del(testenv.Bounded(t), "guarded").Err())
			stored := map[string]string{"mark": mark, "value": "6"}
			require.NoError(t, client.HSet(testenv.Bounded(t), "guarded", stored).Err())

			assertRefused(t)

			assert.Equal(t, stored, client.HGetAll(testenv.Bounded(t), "guarded").Val(), "the key must not change")
		})
	}
}

func TestRedisLoadsAMissingScriptAgain(t *testing.T) {
	client := connect(t, startRedis(t))
	v := fence.NewRedis(client, "guarded")
	require.NoError(t, v.Set(testenv.Bounded(t), ourToken, "7"))

	require.NoError(t, client.ScriptFlush(testenv.Bounded(t)).Err())

	assertValue(t, v, ourToken, "7")
}

// WATCH detects any write to the key, even one that stores the same value: the transaction that follows
// the Get would then fail.
func TestRedisGetWritesNothingIfTheTokenIsAlreadyStored(t *testing.T) {
	client := connect(t, startRedis(t))
	value := fence.NewRedis(client, "catalog")
	held := lockctx.WithHolder(testenv.Bounded(t), ourToken, lockctx.NewHolder(ourToken, "value"))
	require.NoError(t, value.Set(held, ourToken, "old"))

	err := client.Watch(testenv.Bounded(t), func(tx *redis.Tx) error {
		_, _, err := value.Get(testenv.Bounded(t), ourToken)
		require.NoError(t, err)
		_, _, err = value.Get(held, ourToken)
		require.NoError(t, err)
		_, err = tx.TxPipelined(testenv.Bounded(t), func(p redis.Pipeliner) error {
			return p.Ping(testenv.Bounded(t)).Err()
		})
		return err
	}, "catalog")

	assert.NoError(t, err, "EXEC fails if the key was written")
}

// A fixedReply is a client that gives this reply to each script, unless the context is canceled.
type fixedReply struct {
	redis.Scripter
	reply any
	err   error
}

func (r fixedReply) EvalSha(ctx context.Context, _ string, _ []string, _ ...any) *redis.Cmd {
	return redis.NewCmdResult(r.reply, cmp.Or(ctx.Err(), r.err))
}

// getAndSet calls Get and Set on a guard that uses this client.
func (r fixedReply) getAndSet(ctx context.Context) (getErr, setErr error) {
	v := fence.NewRedis(r, "guarded")
	_, _, getErr = v.Get(ctx, ourToken)
	return getErr, v.Set(ctx, ourToken, "7")
}

func TestRedisReturnsClientErrors(t *testing.T) {
	failures := append([]error{redis.Nil, redis.ErrClosed}, assortedErrors...)
	for _, failure := range failures {
		getErr, setErr := fixedReply{err: failure}.getAndSet(t.Context())

		assert.ErrorIs(t, getErr, failure)
		assert.ErrorIs(t, setErr, failure)
	}
}

func TestRedisPassesItsContextToItsClient(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	getErr, setErr := fixedReply{}.getAndSet(ctx)

	assert.ErrorIs(t, getErr, context.Canceled)
	assert.ErrorIs(t, setErr, context.Canceled)
}

func TestRedisFailsAfterAnUnexpectedReply(t *testing.T) {
	tests := map[string][]any{
		"empty":                         {},
		"success that is too short":     {"done"},
		"refusal with an invalid token": {"stale", "x"},
		"unknown status":                {"other", "33", "7"},
	}
	for name, reply := range tests {
		t.Run(name, func(t *testing.T) {
			getErr, setErr := fixedReply{reply: reply}.getAndSet(t.Context())

			assert.ErrorContains(t, getErr, "unexpected reply")
			assert.ErrorContains(t, setErr, "unexpected reply")
		})
	}
}
