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
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testing/tier"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/internal/transport/memory"
)

// Other tests use the model, memory.Store, in place of real masters, so the two must behave alike.
// This test runs the same stories, or sequences of steps, on both. After each step, they must have
// the same replies, messages, keys and TTLs. The server runs a batch with one call of the script,
// and the model runs one request at a time.
//
// The flags -rapid.seed and -rapid.checks choose other stories, and more of them.
func TestModelRepliesLikeTheScript(t *testing.T) {
	t.Run("redis-server", func(t *testing.T) {
		const stories = 40
		newComparison(t, startRedisServer(t)).runRandom(t, redisInputs, stories)
	})

	// Machines without redis-server use miniredis. Its Lua is slow, so it gets fewer stories.
	t.Run("miniredis", func(t *testing.T) {
		stories := tier.Size(4, 20)
		newComparison(t, startMiniredis(t)).runRandom(t, commonInputs, stories)
	})
}

const (
	longTimeout = time.Minute // a timeout that no reply comes near
	endChannel  = "end"       // a message here marks the end of a step's messages
)

// A comparison sends the same steps to a server and to a model.
type comparison struct {
	ctx      context.Context
	server   server
	batcher  *batcher
	script   *transport.Masters // sends requests to the real script, through batcher
	messages *redis.PubSub
	reached  states // what the stories have covered

	// The remaining fields belong to the current story.
	t     rapid.TB
	now   time.Time
	model *memory.Store
	keys  map[string]bool // all that the server has had in this story
	sent  []string        // the model's messages in this step
}

// newComparison connects to s, and subscribes to the waiters' channels.
func newComparison(t *testing.T, s server) *comparison {
	t.Helper()
	c := &comparison{
		ctx:     t.Context(),
		server:  s,
		batcher: &batcher{Master: transport.NewRedis(s.Client, 1)},
		reached: states{},
	}
	c.script = transport.NewMasters([]transport.Master{c.batcher}, clock.System())

	c.messages = s.Subscribe(c.ctx, append([]string{endChannel}, subscribed...)...)
	t.Cleanup(func() { c.messages.Close() })
	for range 1 + len(subscribed) { // the server confirms each channel
		_, err := c.messages.Receive(c.ctx)
		require.NoError(t, err)
	}
	return c
}

// runRandom compares a number of generated stories. Flags on the command line override its settings.
func (c *comparison) runRandom(t *testing.T, in inputs, stories int) {
	if testing.Short() { // rapid would run fewer and shorter stories, which do not reach every state
		require.NoError(t, flag.Set("test.short", "false"))
		defer flag.Set("test.short", "true")
	}

	// rapid takes its settings from flags, so set those that still have their defaults.
	settings := map[string]string{"rapid.seed": "1", "rapid.checks": fmt.Sprint(stories), "rapid.nofailfile": "true"}
	for name, value := range settings {
		if f := flag.Lookup(name); f.Value.String() == f.DefValue {
			require.NoError(t, f.Value.Set(value))
			defer f.Value.Set(f.DefValue)
		}
	}

	rapid.Check(t, func(t *rapid.T) {
		c.begin(t)
		steps := drawStory(t, in, c).steps()
		t.Repeat(map[string]func(*rapid.T){"step": func(t *rapid.T) { c.run(steps.Draw(t, "step")) }})
	})
}

// runEveryState compares the enumerated stories, which cover cases that random ones would miss.
func (c *comparison) runEveryState(t *testing.T, in inputs) {
	for steps := range everyState(in) {
		c.begin(t)
		c.run(steps...)
	}
	c.begin(t)
	c.run(silentWriter()...)
	for steps := range everyRevocation {
		c.begin(t)
		c.run(steps...)
	}
	for steps := range everyReaderList {
		c.begin(t)
		c.run(steps...)
	}
}

// begin deletes all keys and resets the clock.
func (c *comparison) begin(t rapid.TB) {
	c.t = t
	c.now = epoch
	c.keys = map[string]bool{}
	require.NoError(c.t, c.server.FlushDB(c.ctx).Err())
	c.server.setClock(c.now)
	c.model = &memory.Store{Started: started, Publish: c.recordModelMessage}
}

// recordModelMessage is the model's PUBLISH. It records a message if the channel has a subscriber.
func (c *comparison) recordModelMessage(channel, message string) (delivered bool) {
	if !slices.Contains(subscribed, channel) {
		return false
	}
	c.sent = append(c.sent, formatMessage(channel, message))
	c.reached.noteMessage(message)
	return true
}

// A transcript has what the server and the model have done.
type transcript struct{ server, model []string }

func (log *transcript) add(server, model string) {
	log.server = append(log.server, server)
	log.model = append(log.model, model)
}

// run carries out steps, and fails if the server and the model differ.
func (c *comparison) run(steps ...step) {
	var log transcript
	for _, s := range steps {
		switch {
		case s.batch != nil:
			c.runBatch(&log, slices.Clone(s.batch))
		case s.command != nil:
			c.runCommand(&log, s.command)
		default:
			c.now = c.now.Add(s.elapses)
			c.server.setClock(c.now)
		}
	}

	c.readMessages(&log)
	c.readKeys(&log)
	if !slices.Equal(log.server, log.model) {
		c.t.Logf("after %#v", steps)
		c.t.Logf("the server:\n  %s", strings.Join(log.server, "\n  "))
		c.t.Logf("the model:\n  %s", strings.Join(log.model, "\n  "))
		c.t.Fatalf("the model differs from the script") // rapid shrinks only while this text stays the same
	}
}

// runBatch sends a batch to the server and the model, and records their replies.
func (c *comparison) runBatch(log *transcript, batch []transport.Request) {
	look := slices.IndexFunc(batch, func(r transport.Request) bool { return r.Op == transport.OpLook })
	if look >= 0 && len(batch) > 1 { // looks have their own queue, so each is sent alone
		split := max(look, 1) // before the look, or after it if it comes first
		c.runBatch(log, batch[:split])
		c.runBatch(log, batch[split:])
		return
	}

	replies := c.script.Gather(c.ctx, longTimeout, len(batch), func(i int, to transport.Receiver) {
		batch[i].Timeout = longTimeout
		c.script.SendTo(0, &batch[i], to)
		if i == len(batch)-1 {
			c.batcher.flush()
		}
	})

	for i, reply := range replies {
		modelReply := c.model.Run(&batch[i], c.now)
		log.add(formatReply(reply), formatReply(modelReply))
	}
	c.reached.noteBatch(batch, replies)
}

// runCommand sends a plain Redis command to the server and the model, and records their replies.
func (c *comparison) runCommand(log *transcript, command []string) {
	var args []any
	for _, word := range command {
		args = append(args, word)
	}
	answer, err := c.server.Do(c.ctx, args...).Result()
	log.add(formatServerResult(answer, err), formatResult(c.model.Do(c.now, command...)))
}

// readMessages records what the server and the model have published since the last call.
func (c *comparison) readMessages(log *transcript) {
	log.model = append(log.model, c.sent...)
	c.sent = nil

	require.NoError(c.t, c.server.Publish(c.ctx, endChannel, "").Err())
	for {
		m, err := c.messages.ReceiveMessage(c.ctx)
		require.NoError(c.t, err)
		if m.Channel == endChannel {
			return
		}
		log.server = append(log.server, formatMessage(m.Channel, m.Payload))
	}
}

// readKeys records each key's value and TTL. It also reads the keys that have expired, which deletes
// them. Otherwise they might return when the clock steps back.
func (c *comparison) readKeys(log *transcript) {
	present, err := c.server.Keys(c.ctx, "*").Result()
	require.NoError(c.t, err)
	for _, key := range present {
		c.keys[key] = true
	}

	keys := slices.Sorted(maps.Keys(c.keys))
	pipe := c.server.Pipeline()
	values := make([]*redis.StringCmd, len(keys))
	ttls := make([]*redis.DurationCmd, len(keys))
	for i, key := range keys {
		values[i], ttls[i] = pipe.Get(c.ctx, key), pipe.PTTL(c.ctx, key)
	}
	pipe.Exec(c.ctx) // each command has its own error

	for i, key := range keys {
		require.NoError(c.t, ttls[i].Err())
		c.reached.noteKey(values[i].Val(), ttls[i].Val())
		var serverTTL time.Duration
		if values[i].Err() == nil {
			serverTTL = max(ttls[i].Val(), 0) // PTTL is negative for a key without an expiry
		}
		_, modelTTL, _ := c.model.Get(key, c.now)
		serverValue := formatServerResult(values[i].Result())
		modelValue := formatResult(c.model.Do(c.now, "GET", key))

		const format = "key %q: %s for %v"
		log.add(fmt.Sprintf(format, key, serverValue, serverTTL), fmt.Sprintf(format, key, modelValue, modelTTL))
	}
	log.add(fmt.Sprint(len(present), " keys"), fmt.Sprint(c.model.Len(), " keys"))
}

func formatMessage(channel, message string) string {
	return fmt.Sprintf("%s gets %q", channel, message)
}

// formatReply formats the fields of a reply that must be the same for the server and the model.
func formatReply(r transport.Reply) string {
	return fmt.Sprintf("%v %d, holder %q, quiet %v, slots %#v, time %d, uptime %v, error %v",
		r.Status, r.Token, r.Holder, r.Quiet, r.Survey, r.Time, r.Uptime, r.Err)
}

// formatServerResult is formatResult for go-redis, which reports a nil reply as an error.
func formatServerResult(value any, err error) string {
	return formatResult(fmt.Sprint(value), err == nil, err)
}

// formatResult formats the result of a plain command.
func formatResult(text string, ok bool, err error) string {
	switch {
	case err != nil && !errors.Is(err, redis.Nil):
		return strings.Replace(err.Error(), "time in 'set' command", "time in set", 1) // as Redis 6.2 words it
	case err != nil || !ok:
		return "nil"
	}
	return fmt.Sprintf("%q", text)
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
