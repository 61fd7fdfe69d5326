package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/chaos/masters"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// One call of the script carries out a batch. It must have the same effect as one call for each request, whatever the others are.

func TestBatchEqualsSingleRequestsOnARedisServer(t *testing.T) {
	testenv.RedisServer(t)
	testenv.Compiler(t)
	pair := newComparison(t, masters.Process)
	pair.toEpoch()
	seen := map[string]bool{}
	unseen := func() (kinds []string) {
		for _, kind := range []string{
			"a lock twice", "released and acquired again", "two leases", "a refusal for one request alone", "a key of another type", "a broken counter",
		} {
			if !seen[kind] {
				kinds = append(kinds, kind)
			}
		}
		return kinds
	}
	for round := 0; round == 0 || round < 50 && len(unseen()) > 0; round++ { // one round can miss a rare kind
		rapid.Check(t, func(t *rapid.T) { pair.batchEqualsSingles(t, seen) })
	}
	if kinds := unseen(); len(kinds) > 0 {
		t.Errorf("no batch had %q", kinds)
	}
}

// batchEqualsSingles draws a state and a batch. It notes what kinds of batches there were.
func (c *comparison) batchEqualsSingles(t *rapid.T, seen map[string]bool) {
	locks := rapid.SampledFrom([][]string{{"order", "{shop}:7"}, {"a", "{a}"}, {"two\r\nlines", "half{open"}}).Draw(t, "locks")
	state := rapid.SliceOfN(states(locks), 0, 4).Draw(t, "state")
	requests := rapid.SliceOfN(requestsNow(locks), 1, 12).Draw(t, "batch")

	var together, single, model strings.Builder
	begin := func() {
		c.begin(t, locks...)
		for _, command := range state {
			c.plain(command)
			c.model.Do(c.now(), command...)
		}
	}

	begin()
	replies := c.batch(requests)
	for i, r := range requests {
		fmt.Fprintln(&together, showReply(replies[i]))
		fmt.Fprintln(&model, showReply(c.model.Run(&r, c.now())))
	}
	together.WriteString(c.left())
	model.WriteString(c.modelLeft())

	begin()
	for _, r := range requests {
		fmt.Fprintln(&single, showReply(c.script.Ask(c.ctx, 0, r)))
	}
	single.WriteString(c.left())

	note(seen, state, requests, replies)
	if together.String() != single.String() || together.String() != model.String() {
		t.Fatalf("state %q, then\n%v\ntogether:\n%s\none by one:\n%s\nthe model:\n%s", state, describe(requests), &together, &single, &model)
	}
}

// day is the longest life of a counter without a leading zero.
const day = 24 * time.Hour

// states draws commands that make a state, also one that no lock has.
func states(locks []string) *rapid.Generator[[]string] {
	return rapid.Custom(func(t *rapid.T) []string {
		name := rapid.SampledFrom(locks).Draw(t, "")
		counter := transport.CounterKey(name)
		return rapid.SampledFrom([][]string{
			{"SET", name, "mine", "PX", millis(oddHours[1])}, {"SET", name, "yours"}, {"SET", name, "two\nlines"}, {"LPUSH", name, "1"},
			// As the script leaves them: with a leading zero unless the retention is a day.
			{"SET", counter, "05", "PX", millis(oddHours[2])}, {"SET", counter, "041"}, {"SET", counter, "41", "PX", millis(day)},
			{"SET", counter, "no number"}, {"LPUSH", counter, "1"},
		}).Draw(t, "")
	})
}

// requestsNow draws requests without proposals. The master's clock would replace them, and that differs from call to call.
func requestsNow(locks []string) *rapid.Generator[transport.Request] {
	return rapid.Custom(func(t *rapid.T) transport.Request {
		r := drawLock(t, locks)
		r.Timeout, r.Token = ample, min(r.Token, inHalfHours(1))
		if r.Op == transport.OpAcquire {
			r.Token = 0
		}
		if rapid.Bool().Draw(t, "") {
			r.Retention = day
		}
		return r
	})
}

// note notes what was special about a batch.
func note(seen map[string]bool, state [][]string, requests []transport.Request, replies []transport.Reply) {
	for _, command := range state {
		seen["a key of another type"] = seen["a key of another type"] || command[0] == "LPUSH"
		seen["a broken counter"] = seen["a broken counter"] || command[len(command)-1] == "no number"
	}
	released, failed := map[string]bool{}, 0
	for i, r := range requests {
		done := replies[i].Err == nil && replies[i].Status == transport.Done
		for _, earlier := range requests[:i] {
			seen["a lock twice"] = seen["a lock twice"] || earlier.Name == r.Name
			seen["two leases"] = seen["two leases"] || earlier.TTL != r.TTL
		}
		if done && r.Op == transport.OpAcquire && released[r.Name] {
			seen["released and acquired again"] = true
		}
		released[r.Name] = released[r.Name] || done && r.Op == transport.OpRelease
		if replies[i].Err != nil {
			failed++
		}
	}
	if failed > 0 && failed < len(requests) {
		seen["a refusal for one request alone"] = true
	}
}

func describe(requests []transport.Request) string {
	var b strings.Builder
	for _, r := range requests {
		fmt.Fprintf(&b, "%#v\n", action{request: r})
	}
	return b.String()
}
