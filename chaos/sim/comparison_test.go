package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos/masters"
	"github.com/quorumlock/quorumlock/chaos/masters/masterstest"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/transport"
	"github.com/quorumlock/quorumlock/redlock/transport/memory"
)

// A comparison has a real master and a model of it, and sends the same to both. Their clocks show the same, but for what a request
// takes.
type comparison struct {
	ctx    context.Context
	real   *masters.Master
	client *redis.Client
	gate   *gate
	script *transport.Masters // the real one
	began  time.Time          // when the real one's clock, without its steps, showed the epoch
	steps  time.Duration      // of both clocks
	model  *memory.Store
	keys   []string
}

func startReal(t *testing.T, kind masters.Kind) *masters.Master {
	return masterstest.Start(t, masters.Config{Kind: kind, N: 1, Dir: t.TempDir()})[0]
}

// newComparison starts a real master.
func newComparison(t *testing.T, kind masters.Kind) *comparison {
	t.Helper()
	c := &comparison{ctx: t.Context(), model: &memory.Store{}, began: epoch}
	c.real = startReal(t, kind)
	c.client = c.real.Client()
	c.gate = &gate{Master: transport.NewRedis(c.client, 1)}
	c.script = transport.NewMasters([]transport.Master{c.gate}, clock.System())
	return c
}

// A gate holds requests back until it is opened, so that they go out as one batch.
type gate struct {
	transport.Master
	closed  bool
	waiting transport.Queue
}

func (g *gate) Serve(q transport.Queue) {
	if g.closed {
		g.waiting = q
		return
	}
	g.Master.Serve(q)
}

func (g *gate) open() {
	g.closed = false
	if q := g.waiting; q != nil {
		g.waiting = nil
		g.Master.Serve(q)
	}
}

// started is when both have been started, by their clocks.
var started = epoch.Add(-time.Hour / 2)

// toEpoch starts the real one anew at its time, and lets its clock begin at the epoch.
func (c *comparison) toEpoch() error {
	shown, err := c.client.Time(c.ctx).Result()
	if err != nil {
		return err
	}
	if _, err := c.real.StepClock(c.ctx, started.Sub(shown)); err != nil {
		return err
	}
	if err := errors.Join(c.real.Kill(c.ctx), c.real.Restart(c.ctx)); err != nil {
		return err
	}
	if _, err := c.real.StepClock(c.ctx, epoch.Sub(started)); err != nil {
		return err
	}
	shown, err = c.client.Time(c.ctx).Result()
	c.began = time.Now().Add(epoch.Sub(shown))
	return err
}

// keysOf returns the locks and their counters.
func keysOf(locks []string) (keys []string) {
	for _, name := range locks {
		keys = append(keys, name, transport.CounterKey(name))
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// begin makes both empty and takes back the steps of the clock.
func (c *comparison) begin(locks []string) error {
	if c.steps != 0 {
		if _, err := c.real.StepClock(c.ctx, -c.steps); err != nil {
			return err
		}
	}
	c.keys, c.steps, c.model = keysOf(locks), 0, &memory.Store{Started: started}
	return c.client.FlushAll(c.ctx).Err()
}

// now is what both clocks show.
func (c *comparison) now() time.Time { return epoch.Add(time.Since(c.began) + c.steps) }

// do has both carry out an action, and returns what each has answered and is left with. An error is none of the answers
// that a master gives.
func (c *comparison) do(a action) (real, model string, err error) {
	switch {
	case a.step != 0:
		_, err = c.real.StepClock(c.ctx, a.step)
		if err == nil {
			c.steps += a.step
		}
	case a.plain != nil:
		real, err = c.plain(a.plain)
		model = showAnswer(c.model.Do(c.now(), a.plain...))
	default:
		real, model = c.request(a.request)
	}
	if err != nil {
		return real, model, err
	}
	left, err := c.left()
	return real + left, model + c.modelLeft(), err
}

const ample = 30 * time.Second // which no reply comes near

func (c *comparison) request(r transport.Request) (real, model string) {
	r.Timeout = ample
	reply := c.script.Ask(c.ctx, 0, r)
	// The master may replace a proposal by its own clock, in microseconds. So the model gets the same time.
	now := c.now()
	if reply.Time > 0 {
		now = time.UnixMicro(reply.Time)
	}
	return showReply(reply), showReply(c.model.Run(&r, now))
}

// batch has the real master carry out all requests with one call of the script.
func (c *comparison) batch(requests []transport.Request) []transport.Reply {
	c.gate.closed = true
	return c.script.Gather(c.ctx, ample, len(requests), func(i int, to transport.Receiver) {
		requests[i].Timeout = ample
		c.script.SendTo(0, &requests[i], to)
		if i == len(requests)-1 {
			c.gate.open()
		}
	})
}

func showReply(r transport.Reply) string {
	if r.Err != nil {
		return r.Err.Error()
	}
	return fmt.Sprintf("%s with counter %d, up for %.0f h, holder %q", r.Status, r.Token, r.Uptime.Truncate(time.Hour).Hours(), r.Holder)
}

func (c *comparison) plain(command []string) (string, error) {
	args := make([]any, len(command))
	for i, word := range command {
		args[i] = word
	}
	got, err := c.client.Do(c.ctx, args...).Result()
	var refusal redis.Error
	switch {
	case errors.Is(err, redis.Nil):
		return showAnswer("", false, nil), nil
	case errors.As(err, &refusal):
		return showAnswer("", false, err), nil
	}
	return showAnswer(fmt.Sprint(got), true, nil), err
}

func showAnswer(text string, ok bool, err error) string {
	switch {
	case err != nil:
		return err.Error()
	case !ok:
		return "nil"
	}
	return strconv.Quote(text)
}

// left is what the real one has of the keys. Reading a key whose time is past also deletes it: otherwise it would still
// be there after a step back if the server had not yet come round to it, and that is a matter of milliseconds.
func (c *comparison) left() (string, error) {
	pipe := c.client.Pipeline()
	values, lifetimes := make([]*redis.StringCmd, len(c.keys)), make([]*redis.Cmd, len(c.keys))
	for i, key := range c.keys {
		values[i], lifetimes[i] = pipe.Get(c.ctx, key), pipe.Do(c.ctx, "PTTL", key)
	}
	var refusal redis.Error
	if _, err := pipe.Exec(c.ctx); err != nil && !errors.As(err, &refusal) {
		return "", err
	}
	var b strings.Builder
	for i, key := range c.keys {
		ms, err := lifetimes[i].Int64()
		if err != nil {
			return "", err
		}
		if values[i].Err() == nil {
			showKey(&b, key, values[i].Val(), time.Duration(ms)*time.Millisecond)
		}
	}
	return b.String(), nil
}

func (c *comparison) modelLeft() string {
	var b strings.Builder
	for _, key := range c.keys {
		if text, life, ok := c.model.Get(key, c.now()); ok {
			showKey(&b, key, text, life)
		}
	}
	return b.String()
}

// showKey writes down a key with its lifetime, if it has one, in whole hours: the rest is always about nothing or half an hour.
//
// The script puts a zero in front of a counter that lives for longer than a day, or may do so by a millisecond. So that zero is not
// compared, but it must not be missing.
func showKey(b *strings.Builder, key, value string, life time.Duration) {
	if n := strings.TrimPrefix(value, "0"); strings.HasSuffix(key, transport.CounterSuffix) && n != "" && strings.Trim(n, "0123456789") == "" {
		if n == value && (life <= 0 || life > day) {
			b.WriteString("; without a zero")
		}
		value = n
	}
	fmt.Fprintf(b, "; %q holds %q", key, value)
	if life > 0 {
		fmt.Fprintf(b, " for %d h", (life+time.Hour/4)/time.Hour)
	}
}
