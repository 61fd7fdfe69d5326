package sim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/chaos/masters"
	"github.com/quorumlock/quorumlock/chaos/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock/transport"
	"github.com/quorumlock/quorumlock/redlock/transport/memory"
)

// What the simulator finds says something of real masters only if its model answers as they do. So both get the same
// commands here, and must give the same answers and be left with the same keys.
//
// No answer depends on how long anything takes. Both clocks begin at the epoch and are stepped by whole hours; leases,
// and proposals near the present, are odd numbers of half hours, and both masters were started half an hour before the epoch. So
// whatever is compared with a clock is nearly half an hour away from it.

func TestModelRepliesLikeARedisServer(t *testing.T) {
	testenv.RedisServer(t)
	testenv.Compiler(t)
	v := vocabulary{
		texts: slices.Concat(texts, []string{"007", "+1", "-0", "00"}),
		wrong: slices.Concat(wrong, [][]string{
			{"SET", "key", "1", "PX"}, {"SET", "key", "1", "PX", "0"}, {"SET", "key", "1", "PX", "-1"},
			{"SET", "key", "1", "PX", "+60000"}, {"PEXPIRE", "key", "060000"},
		}),
	}
	pair := newComparison(t, masters.Process)
	pair.toEpoch()
	t.Run("in every state", func(t *testing.T) { pair.inEveryState(t, v.texts) })
	t.Run("in any order", func(t *testing.T) { conformInAnyOrder(t, pair, v) })
}

// Embedded nodes are spared what miniredis makes of words that no lock sends: it counts on from numbers that are written
// in an unusual way, and refuses some lifetimes with another text than Redis. Its Lua is slow, so every state is
// tried at full size only.
func TestModelRepliesLikeAnEmbeddedMaster(t *testing.T) {
	pair := newComparison(t, embedded.Kind)
	pair.toEpoch()
	conformInAnyOrder(t, pair, vocabulary{texts, wrong})
}

func conformInAnyOrder(t *testing.T, pair *comparison, v vocabulary) {
	rapid.Check(t, func(t *rapid.T) { pair.inAnyOrder(t, v) })
}

// vocabulary is what plain commands are made of.
type vocabulary struct {
	texts []string   // what keys are set to; a counter may meet all of them
	wrong [][]string // commands that are refused, whatever the key holds
}

var texts = []string{
	"1", "2", "41", "mine", "yours", "", "text", "-1", "1.5", "1.0", "1e3", "0x10", "nan", "inf", " 1", "1 ", "1\n", "1\x00",
	"9007199254740990", "9007199254740991", "9007199254740992", "9223372036854775807", "99999999999999999999",
}

var wrong = [][]string{
	{"GET"}, {"GET", "key", "key"}, {"SET", "key"}, {"SETNX", "key"}, {"DEL"}, {"INCR"}, {"INCR", "key", "1"}, {"PEXPIRE", "key"},
	{"SET", "key", "1", "PX", "soon"}, {"SET", "key", "1", "AT", "1"},
	{"PEXPIRE", "key", "soon"}, {"PEXPIRE", "key", ""}, {"PEXPIRE", "key", "1.5"},
}

// oddHours are leases and retentions.
var oddHours = []time.Duration{time.Hour / 2, 3 * time.Hour / 2, 5 * time.Hour / 2, 49 * time.Hour / 2}

// inHalfHours returns a token near the present: so many half hours after the epoch.
func inHalfHours(n int) transport.Token {
	return transport.Token(epoch.Add(time.Duration(n) * time.Hour / 2).UnixMicro())
}

// inEveryState tries each operation on each kind of lock with each counter, and each number with that.
func (w *comparison) inEveryState(t *testing.T, texts []string) {
	const name, absent = "order", "(absent)"
	seen := map[string]bool{}
	try := func(story ...action) {
		t.Helper()
		w.begin(t, name)
		for _, a := range story {
			real, model := w.do(a)
			if real != model {
				t.Fatalf("%#v:\nthe real one: %s\n   the model: %s", story, real, model)
			}
			if a.plain == nil {
				word, _, _ := strings.Cut(real, " ")
				seen[a.request.Op.String()+" "+word] = true
			}
		}
	}
	for op := transport.OpAcquire; op <= transport.OpRelease; op++ {
		for _, holder := range []string{absent, "mine", "yours"} {
			for _, counter := range slices.Concat(texts, []string{absent}) {
				for _, number := range []transport.Token{0, 2, inHalfHours(1), inHalfHours(9), memory.MaxCounter - 1} {
					cmd := transport.Request{Op: op, Name: name, Value: "mine", Token: number, TTL: oddHours[1], Retention: oddHours[2], Uptime: true}
					var story []action
					if holder != absent {
						story = append(story, action{plain: []string{"SET", name, holder, "PX", millis(oddHours[0])}})
					}
					if counter != absent {
						story = append(story, action{plain: []string{"SET", transport.CounterKey(name), counter}})
					}
					story = append(story, action{request: cmd})
					try(story...)
					if op == transport.OpRelease {
						story[len(story)-1].request.Keep = oddHours[1]
						try(append(story, story[len(story)-1])...) // twice
					}
				}
			}
		}
	}
	// To agree on what never happens is easy.
	for _, want := range []string{
		"acquire done", "acquire held", "acquire ERR", "confirm done", "confirm held", "confirm gone", "confirm ahead", "confirm ERR",
		"extend done", "extend held", "extend gone", "extend ERR", "repair done", "repair held", "repair ERR",
		"release done", "release held", "release gone",
	} {
		if !seen[want] {
			t.Errorf("never seen: %s", want)
		}
	}
}

// inAnyOrder draws a story.
func (w *comparison) inAnyOrder(t *rapid.T, v vocabulary) {
	locks := rapid.SampledFrom([][]string{
		{"order", "{shop}:7"}, {"two words", "\x00{\xff}\r\n"}, {"{}x", "half{open"}, {"back}", "a{b}{c}"},
		{"a", "{a}"}, // these two share a counter
	}).Draw(t, "locks")
	next := actions(locks, v)
	w.begin(t, locks...)
	then := func(t *rapid.T) {
		a := next.Draw(t, "action")
		real, model := w.do(a)
		t.Logf("the real one: %s\n   the model: %s", real, model)
		if real != model {
			// A message that tells the time would differ from run to run, and the story would not be made short.
			t.Fatalf("they differ after %#v", a)
		}
	}
	t.Repeat(map[string]func(*rapid.T){"then": then})
}

// actions draws one thing to do after the other.
func actions(locks []string, v vocabulary) *rapid.Generator[action] {
	return rapid.Custom(func(t *rapid.T) action {
		switch kind := rapid.IntRange(0, 9).Draw(t, ""); {
		case kind < 6:
			return action{request: drawLock(t, locks)}
		case kind < 8:
			return action{plain: drawPlain(t, keysOf(locks), v)}
		case kind < 9:
			// Somebody else lays hands on a counter.
			counter := transport.CounterKey(rapid.SampledFrom(locks).Draw(t, ""))
			text := rapid.SampledFrom(v.texts).Draw(t, "")
			return action{plain: rapid.SampledFrom([][]string{{"DEL", counter}, {"SET", counter, text}}).Draw(t, "")}
		}
		return action{step: time.Hour * rapid.SampledFrom([]time.Duration{1, -1, 2, -2, 30}).Draw(t, "")}
	})
}

func drawLock(t *rapid.T, locks []string) transport.Request {
	// One holder comes more often, so that it also meets its own lock.
	values := []string{"mine", "mine", "mine", "yours", "\x00\xff\r\n"}
	c := transport.Request{
		Op:        transport.Op(rapid.IntRange(int(transport.OpAcquire), int(transport.OpRelease)).Draw(t, "")),
		Name:      rapid.SampledFrom(locks).Draw(t, ""),
		Value:     rapid.SampledFrom(values).Draw(t, ""),
		TTL:       rapid.SampledFrom(oddHours).Draw(t, ""),
		Retention: rapid.SampledFrom(append([]time.Duration{0}, oddHours...)).Draw(t, ""),
		Uptime:    rapid.Bool().Draw(t, ""),
	}
	if c.Op == transport.OpRelease {
		c.Keep = rapid.SampledFrom(append([]time.Duration{0}, oddHours...)).Draw(t, "")
	}
	switch kind := rapid.IntRange(0, 9).Draw(t, ""); {
	case kind < 5:
		c.Token = transport.Token(rapid.IntRange(0, 9).Draw(t, ""))
	case kind < 9:
		c.Token = inHalfHours(2*rapid.IntRange(-3, 6).Draw(t, "") + 1)
	default:
		c.Token = memory.MaxCounter - 1
	}
	return c
}

func drawPlain(t *rapid.T, keys []string, v vocabulary) []string {
	key := rapid.SampledFrom(keys).Draw(t, "")
	text := rapid.SampledFrom(v.texts).Draw(t, "")
	lease := millis(rapid.SampledFrom(oddHours).Draw(t, ""))
	command := rapid.SampledFrom([][]string{
		{"GET", key}, {"DEL", key}, {"INCR", strings.TrimSuffix(key, transport.CounterSuffix)}, {"SETNX", key, text}, {"setnx", key, text},
		{"SET", key, text}, {"SET", key, text, "NX"}, {"SET", key, text, "PX", lease},
		{"SET", key, text, "NX", "PX", lease}, {"set", key, text, "px", lease, "nx"},
		{"PEXPIRE", key, lease}, {"PEXPIRE", key, "0"}, {"PEXPIRE", key, "-1"},
		nil,
	}).Draw(t, "")
	if command != nil {
		return command
	}
	command = slices.Clone(rapid.SampledFrom(v.wrong).Draw(t, ""))
	for i := range command {
		if command[i] == "key" {
			command[i] = key
		}
	}
	return command
}

func millis(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }

// An action is what both get: a command of the locks, one of Redis' own, or a step of the clock.
type action struct {
	request transport.Request
	plain   []string
	step    time.Duration
}

func (a action) GoString() string {
	switch {
	case a.step != 0:
		return fmt.Sprintf("step the clock by %v", a.step)
	case a.plain != nil:
		return fmt.Sprintf("%q", a.plain)
	}
	c := a.request
	return fmt.Sprintf("%s %q with value %q, number %d, lease %v, retention %v, uptime %v, keep %v",
		c.Op, c.Name, c.Value, c.Token, c.TTL, c.Retention, c.Uptime, c.Keep)
}
