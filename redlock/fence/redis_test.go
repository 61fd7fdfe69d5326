package fence_test

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos/live/proxy"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// A repeatHook sends each script call twice, as go-redis does if a reply is lost. It calls meanwhile between the two.
type repeatHook struct {
	redis.Hook
	meanwhile func()
}

func (b repeatHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if err := next(ctx, cmd); err != nil || !strings.HasPrefix(cmd.Name(), "eval") {
			return err
		}
		b.meanwhile()
		return next(ctx, cmd)
	}
}

func (b repeatHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (b repeatHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

// connectWithRepetition returns a client with a repeatHook.
func connectWithRepetition(t testing.TB, addr string, meanwhile func()) *redis.Client {
	t.Helper()
	client := connect(t, addr)
	client.AddHook(repeatHook{meanwhile: meanwhile})
	return client
}

func assertValue(t *testing.T, v *fence.Redis, token redlock.Token, want string) {
	t.Helper()
	if got, ok, err := v.Get(bounded(t), token); got != want || !ok || err != nil {
		t.Errorf("got %q, %v, %v; want %q", got, ok, err, want)
	}
}

func TestRedisRefusesAClientThatMovesKeys(t *testing.T) {
	addr := startRedis(t)
	ring := redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"one": addr, "two": startRedis(t)}})
	defer ring.Close()
	multi, err := redis.NewMultiDBClient(bounded(t), &redis.MultiDBOptions{Clients: []redis.MultiDBClientConfig{{Options: &redis.Options{Addr: addr}}}})
	must(t, err)
	defer multi.Close()
	for _, client := range []redis.Scripter{ring, multi, struct{ *redis.Ring }{ring}} {
		v := fence.NewRedis(client, "guarded")
		mustBe(t, v.Set(bounded(t), 33, "7"), redlock.ErrInvalid)
		_, _, err := v.Get(bounded(t), 33)
		mustBe(t, err, redlock.ErrInvalid)
	}
}

func TestRedisAcceptsARingOfOneShard(t *testing.T) {
	ring := redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"shard": startRedis(t)}})
	defer ring.Close()
	v := fence.NewRedis(ring, "guarded")
	must(t, v.Set(bounded(t), 33, "7"))
	mustBe(t, v.Set(bounded(t), 32, "6"), fence.ErrStale)
}

func TestRedisAcceptsARepeatedOperation(t *testing.T) {
	client := connectWithRepetition(t, startRedis(t), func() {})
	v := fence.NewRedis(client, "guarded")
	must(t, v.Set(bounded(t), 33, "7"))
	assertValue(t, v, 33, "7")
	requireStale(t, v.Set(bounded(t), 32, "8"), fence.StaleError{Token: 32, Seen: 33})
}

func TestSetSucceedsWhenItsReplyIsLost(t *testing.T) {
	p, err := proxy.New(startRedis(t))
	must(t, err)
	t.Cleanup(func() { must(t, p.Close()) })
	v := fence.NewRedis(connect(t, p.Addr()), "guarded")
	must(t, v.Set(bounded(t), 33, "7"))
	p.LoseReply()
	must(t, v.Set(bounded(t), 33, "8"))
	assertValue(t, v, 33, "8")
}

func TestSetFailsIfALaterHolderWritesBeforeItsRetry(t *testing.T) {
	addr := startRedis(t)
	later := fence.NewRedis(connect(t, addr), "guarded")
	must(t, later.Set(bounded(t), 32, "6"))
	found := ""
	client := connectWithRepetition(t, addr, func() {
		var err error
		found, _, err = later.Get(bounded(t), 34)
		must(t, err)
		must(t, later.Set(bounded(t), 34, found+" and 8"))
	})
	err := fence.NewRedis(client, "guarded").Set(bounded(t), 33, "7")
	requireStale(t, err, fence.StaleError{Token: 33, Seen: 34})
	assertValue(t, later, 34, "7 and 8")
}

func TestRedisKeepsValueAndTokenInOneKey(t *testing.T) {
	client := connect(t, startRedis(t))
	v := fence.NewRedis(client, "guarded")
	must(t, v.Set(bounded(t), 33, "7"))
	keys, err := client.Keys(bounded(t), "*").Result()
	must(t, err)
	if !slices.Equal(keys, []string{"guarded"}) {
		t.Errorf("the keys are %q", keys)
	}
	must(t, client.Del(bounded(t), "guarded").Err())
	if _, ok, err := v.Get(bounded(t), 1); ok || err != nil {
		t.Errorf("the deleted value is still there: %v, %v", ok, err)
	}
}

func TestSetStoresAnyText(t *testing.T) {
	v := fence.NewRedis(connect(t, startRedis(t)), "guarded")
	for _, text := range []string{"", "\x00\xff\r\n", strings.Repeat("x", 1<<16), "stale"} {
		must(t, v.Set(bounded(t), 1, text))
		assertValue(t, v, 1, text)
	}
}

// The operations fail, and do not change the key.
func TestRedisRefusesAKeyWithOtherData(t *testing.T) {
	client := connect(t, startRedis(t))
	v := fence.NewRedis(client, "guarded")
	wantRefusal := func(what string) {
		t.Helper()
		_, _, err := v.Get(bounded(t), 33)
		for _, err := range []error{err, v.Set(bounded(t), 33, "7")} {
			if err == nil || errors.Is(err, fence.ErrStale) {
				t.Errorf("%s: got error %v", what, err)
			}
		}
	}
	must(t, client.Set(bounded(t), "guarded", "plain", 0).Err())
	wantRefusal("plain text")
	must(t, client.Del(bounded(t), "guarded").Err())
	for _, mark := range []string{"", "x", "-1", " 1", "0x10", "1e3", "1.5", "9007199254740992"} {
		must(t, client.HSet(bounded(t), "guarded", "mark", mark, "value", "6").Err())
		wantRefusal("mark " + mark)
		if got := client.HGetAll(bounded(t), "guarded").Val(); got["mark"] != mark || got["value"] != "6" {
			t.Errorf("mark %q: the key changed to %q", mark, got)
		}
	}
}

func TestRedisLoadsAMissingScriptAgain(t *testing.T) {
	client := connect(t, startRedis(t))
	v := fence.NewRedis(client, "guarded")
	must(t, v.Set(bounded(t), 33, "7"))
	must(t, client.ScriptFlush(bounded(t)).Err())
	assertValue(t, v, 33, "7")
}

func TestRedisGetWritesNothingIfTheTokenIsThere(t *testing.T) {
	client := connect(t, startRedis(t))
	value := fence.NewRedis(client, "catalog")
	must(t, value.Set(bounded(t), 33, "old"))
	must(t, client.Watch(bounded(t), func(tx *redis.Tx) error { // EXEC fails if the key was written
		_, _, err := value.Get(bounded(t), 33)
		must(t, err)
		_, err = tx.TxPipelined(bounded(t), func(p redis.Pipeliner) error { return p.Ping(bounded(t)).Err() })
		return err
	}, "catalog"))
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

// getAndSet returns the errors of both operations.
func (r fixedReply) getAndSet(ctx context.Context) []error {
	v := fence.NewRedis(r, "guarded")
	_, _, err := v.Get(ctx, 33)
	return []error{err, v.Set(ctx, 33, "7")}
}

func TestRedisReturnsTheErrorOfItsClient(t *testing.T) {
	for _, failure := range append([]error{redis.Nil, redis.ErrClosed}, failures...) {
		for _, err := range (fixedReply{err: failure}).getAndSet(t.Context()) {
			mustBe(t, err, failure)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, err := range (fixedReply{}).getAndSet(ctx) {
		mustBe(t, err, context.Canceled)
	}
}

func TestRedisFailsAfterAnUnexpectedReply(t *testing.T) {
	for _, reply := range [][]any{{}, {"done"}, {"stale", "x"}, {"other", "33", "7"}} {
		for _, err := range (fixedReply{reply: reply}).getAndSet(t.Context()) {
			testenv.ErrorContains(t, err, "unexpected reply")
		}
	}
}
