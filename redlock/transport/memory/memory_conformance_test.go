//go:build unix && !race

package memory_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock/transport"
	"github.com/quorumlock/quorumlock/redlock/transport/memory"
)

// A search on the model says something about real masters only if both behave alike. So both get the same steps here. After each step,
// they must have the same replies, messages, keys and lifetimes. The server carries out a batch with one call of the script, and the
// model one request at a time.
//
// The flags -rapid.seed and -rapid.checks choose other stories, and more of them.
func TestModelRepliesLikeTheScript(t *testing.T) {
	t.Run("redis-server", func(t *testing.T) {
		c := newComparison(t, startRedisServer(t))
		c.playRandom(t, redisWords, 400)
		c.playEveryState(t, redisWords)
		c.reached.require(t)
	})
	// A machine without redis-server has these masters. Their Lua is slow.
	t.Run("miniredis", func(t *testing.T) { newComparison(t, startMiniredis(t)).playRandom(t, commonWords, 20) })
}

const (
	ample      = time.Minute // a timeout that no reply comes near
	endChannel = "end"       // its message follows those of a step
)

// A comparison sends the same steps to a server and to a model.
type comparison struct {
	ctx      context.Context
	server   server
	batcher  *batcher
	script   *transport.Masters
	messages *redis.PubSub
	reached  states

	t     rapid.TB // of the present story
	now   time.Time
	model *memory.Store
	keys  map[string]bool // all that the server has had in this story
	sent  []string        // the model's messages in this step
}

func newComparison(t *testing.T, s server) *comparison {
	c := &comparison{ctx: t.Context(), server: s, batcher: &batcher{Master: transport.NewRedis(s.Client, 1)}, reached: states{}}
	c.script = transport.NewMasters([]transport.Master{c.batcher}, clock.System())
	c.messages = s.Subscribe(c.ctx, append([]string{endChannel}, subscribed...)...)
	t.Cleanup(func() { c.messages.Close() })
	for range 1 + len(subscribed) {
		_, err := c.messages.Receive(c.ctx)
		testenv.NoError(t, err)
	}
	return c
}

func (c *comparison) playRandom(t *testing.T, w words, stories int) {
	if testing.Short() { // rapid would play fewer and shorter stories, which do not reach every state
		testenv.NoError(t, flag.Set("test.short", "false"))
		defer flag.Set("test.short", "true")
	}
	for name, value := range map[string]string{"rapid.seed": "1", "rapid.checks": fmt.Sprint(stories), "rapid.nofailfile": "true"} {
		if f := flag.Lookup(name); f.Value.String() == f.DefValue {
			testenv.NoError(t, f.Value.Set(value))
			defer f.Value.Set(f.DefValue)
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		c.begin(t)
		steps := drawStory(t, w, c).steps()
		t.Repeat(map[string]func(*rapid.T){"step": func(t *rapid.T) { c.play(steps.Draw(t, "step")) }})
	})
}

func (c *comparison) playEveryState(t *testing.T, w words) {
	for steps := range everyState(w) {
		c.begin(t)
		c.play(steps...)
	}
	c.begin(t)
	c.play(silentWriter()...)
	for steps := range everyRevocation {
		c.begin(t)
		c.play(steps...)
	}
	for steps := range everyList {
		c.begin(t)
		c.play(steps...)
	}
}

func (c *comparison) must(err error) {
	if c.t.Helper(); err != nil {
		c.t.Fatal(err)
	}
}

// begin deletes all keys and resets the clock.
func (c *comparison) begin(t rapid.TB) {
	c.t, c.now, c.keys = t, epoch, map[string]bool{}
	c.must(c.server.FlushDB(c.ctx).Err())
	c.server.setClock(c.now)
	c.model = &memory.Store{Started: started, Publish: func(channel, message string) bool {
		arrives := slices.Contains(subscribed, channel)
		if arrives {
			c.sent = append(c.sent, showMessage(channel, message))
			c.reached.noteMessage(message)
		}
		return arrives
	}}
}

// A transcript has what the server and the model have done.
type transcript struct{ server, model []string }

func (t *transcript) add(server, model string) {
	t.server, t.model = append(t.server, server), append(t.model, model)
}

// play carries out steps, and fails if the server and the model differ.
func (c *comparison) play(steps ...step) {
	var t transcript
	for _, s := range steps {
		switch {
		case s.batch != nil:
			c.runBatch(&t, slices.Clone(s.batch))
		case s.command != nil:
			c.runCommand(&t, s.command)
		default:
			c.now = c.now.Add(s.elapses)
			c.server.setClock(c.now)
		}
	}
	c.readMessages(&t)
	c.readKeys(&t)
	if !slices.Equal(t.server, t.model) {
		c.t.Logf("after %#v\nthe server:\n  %s\nthe model:\n  %s", steps, strings.Join(t.server, "\n  "), strings.Join(t.model, "\n  "))
		c.t.Fatalf("the model differs from the script") // rapid shrinks only while this text stays the same
	}
}

// A batcher holds requests back, so that they go out as one batch.
type batcher struct {
	transport.Master
	queue   transport.Queue
	drained chan struct{}
}

func (b *batcher) Serve(q transport.Queue) { b.queue = q }
func (b *batcher) Settle()                 { b.queue.Settle() }

func (b *batcher) Take() ([]transport.Call, time.Duration) {
	batch, timeout := b.queue.Take()
	if batch == nil {
		close(b.drained)
	}
	return batch, timeout
}

// flush returns when the master has carried out all requests.
func (b *batcher) flush() {
	b.drained = make(chan struct{})
	b.Master.Serve(b)
	<-b.drained
}

func (c *comparison) runBatch(t *transcript, batch []transport.Request) {
	if i := slices.IndexFunc(batch, func(r transport.Request) bool { return r.Op == transport.OpLook }); i >= 0 && len(batch) > 1 {
		c.runBatch(t, batch[:max(i, 1)]) // looks have their own queue
		c.runBatch(t, batch[max(i, 1):])
		return
	}
	replies := c.script.Gather(c.ctx, ample, len(batch), func(i int, to transport.Receiver) {
		batch[i].Timeout = ample
		if c.script.SendTo(0, &batch[i], to); i == len(batch)-1 {
			c.batcher.flush()
		}
	})
	for i, reply := range replies {
		t.add(showReply(reply), showReply(c.model.Run(&batch[i], c.now)))
	}
	c.reached.noteBatch(batch, replies)
}

func (c *comparison) runCommand(t *transcript, command []string) {
	var args []any
	for _, word := range command {
		args = append(args, word)
	}
	answer, err := c.server.Do(c.ctx, args...).Result()
	t.add(showAnswer(fmt.Sprint(answer), true, err), showAnswer(c.model.Do(c.now, command...)))
}

func (c *comparison) readMessages(t *transcript) {
	t.model, c.sent = append(t.model, c.sent...), nil
	c.must(c.server.Publish(c.ctx, endChannel, "").Err())
	for {
		m, err := c.messages.ReceiveMessage(c.ctx)
		if c.must(err); m.Channel == endChannel {
			return
		}
		t.server = append(t.server, showMessage(m.Channel, m.Payload))
	}
}

// readKeys also reads the keys that have expired, which deletes them. Otherwise they might return when the clock steps back.
func (c *comparison) readKeys(t *transcript) {
	present, err := c.server.Keys(c.ctx, "*").Result()
	c.must(err)
	for _, key := range present {
		c.keys[key] = true
	}
	keys, pipe := slices.Sorted(maps.Keys(c.keys)), c.server.Pipeline()
	values, lives := make([]*redis.StringCmd, len(keys)), make([]*redis.DurationCmd, len(keys))
	for i, key := range keys {
		values[i], lives[i] = pipe.Get(c.ctx, key), pipe.PTTL(c.ctx, key)
	}
	pipe.Exec(c.ctx) // each command has its own error
	for i, key := range keys {
		c.must(lives[i].Err())
		c.reached.noteKey(values[i].Val(), lives[i].Val())
		var serverLife time.Duration
		if values[i].Err() == nil {
			serverLife = max(lives[i].Val(), 0)
		}
		_, modelLife, _ := c.model.Get(key, c.now)
		const format = "key %q: %s for %v"
		t.add(fmt.Sprintf(format, key, showAnswer(values[i].Val(), true, values[i].Err()), serverLife),
			fmt.Sprintf(format, key, showAnswer(c.model.Do(c.now, "GET", key)), modelLife))
	}
	t.add(fmt.Sprint(len(present), " keys"), fmt.Sprint(c.model.Len(), " keys"))
}

func showMessage(channel, message string) string { return fmt.Sprintf("%s gets %q", channel, message) }

func showReply(r transport.Reply) string {
	if r.Err != nil {
		return fmt.Sprintf("%v, slots %v", r.Err, r.Survey)
	}
	var marker string
	if r.Marker != (transport.Marker{}) {
		marker = r.Marker.Value()
	}
	return fmt.Sprintf("%v %d, holder %q, quiet %v, slots %#v, time %d, uptime %v, marker %q",
		r.Status, r.Token, r.Holder, r.Quiet, r.Survey, r.Time, r.Uptime, marker)
}

func showAnswer(text string, ok bool, err error) string {
	switch {
	case err != nil && !errors.Is(err, redis.Nil):
		return strings.Replace(err.Error(), "time in 'set' command", "time in set", 1) // as Redis 6.2 words it
	case err != nil || !ok:
		return "nil"
	}
	return fmt.Sprintf("%q", text)
}
