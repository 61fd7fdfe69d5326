//go:build !race

package transport_test

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/internal/transport/memory"
)

// This file checks a rule against the Lua script, which masters run, and against its Go copy in package
// memory, which the simulation runs. The rules are in the files script_*_test.go.

// A key is what a server stores under one name. An empty value means that the key does not exist.
type key struct {
	name, value string
	ttl         time.Duration
}

// forever is the TTL of a key that never expires, as PTTL reports it, and the retention that asks
// for such a counter.
const forever = -time.Millisecond

type (
	keys     = []key
	request  = transport.Request
	requests = []request
)

// A rule is one batch of requests, with the state before and after it.
type rule struct {
	name string

	// The Go copy has none of these three, so only the script runs a rule that sets one.
	prefix    string   // a hook puts this before every key
	refuses   []string // see scriptServer
	monitored bool     // another program subscribes to all channels by a pattern

	given    keys
	batch    requests // see withDefaults
	want     string   // the replies; see summarize
	messages string   // what the waiters receive; see mailbox
	changes  keys     // all other keys must keep their values and TTLs
}

// checkRules runs each rule as a subtest.
func checkRules(t *testing.T, rules []rule) {
	in := newInterpreter(t, transport.Script)
	for _, r := range rules {
		t.Run(r.name+"/Lua", func(t *testing.T) { withScriptServer(t, in, r.checkScript) })
		if r.prefix == "" && r.refuses == nil && !r.monitored {
			t.Run(r.name+"/Go", r.checkCopy)
		}
	}
}

func (r rule) checkScript(t *testing.T, s *scriptServer) {
	var received mailbox
	s.refuses = r.refuses
	s.publish = func(channel, message string) (receivers int64) {
		if received.publish(channel, message) {
			receivers++
		}
		if r.monitored {
			receivers++
		}
		return receivers
	}
	for _, k := range r.given {
		s.Do("SET", r.prefix+k.name, k.value)
		if k.ttl != forever {
			s.Do("PEXPIRE", r.prefix+k.name, fmt.Sprint(k.ttl.Milliseconds()))
		}
	}
	batch := r.calls()

	transport.RunScript(batch, func(names, args []string) string {
		for i := range names {
			names[i] = r.prefix + names[i]
		}
		return s.eval(names, args)
	})

	stored := map[string]key{}
	for _, found := range s.Do("SCAN", "0").([]any)[1].([]any) {
		name := found.(string)
		stored[name] = key{name, s.Do("GET", name).(string), time.Duration(s.Do("PTTL", name).(int64)) * time.Millisecond}
	}
	r.assertOutcome(t, batch, received, stored)
}

func (r rule) checkCopy(t *testing.T) {
	var received mailbox
	store := &memory.Store{Started: epoch, Publish: received.publish}
	for _, k := range r.given {
		write := "SET"
		if k.value == otherType {
			write = "LPUSH"
		}
		_, _, err := store.Do(epoch, write, k.name, k.value)
		require.NoError(t, err)
		if k.ttl != forever {
			_, _, err = store.Do(epoch, "PEXPIRE", k.name, fmt.Sprint(k.ttl.Milliseconds()))
			require.NoError(t, err)
		}
	}
	batch := r.calls()

	for i := range batch {
		batch[i].Reply = store.Run(batch[i].Request, epoch)
	}

	// The store cannot list its keys, so look up those that the rule names, and count the rest.
	stored := map[string]key{}
	for _, k := range slices.Concat(r.given, r.changes, keys{{name: transport.TokenKey("lock")}}) {
		switch look := store.Run(new(transport.LookRequest("lock", k.name)), epoch); {
		case look.Err != nil:
			stored[k.name] = key{k.name, otherType, ttlOf(look)}
		case look.Status == transport.Done:
			stored[k.name] = key{k.name, look.Holder, ttlOf(look)}
		}
	}
	assert.Len(t, stored, store.Len())
	r.assertOutcome(t, batch, received, stored)
}

// ttlOf returns the TTL in the reply to a look.
func ttlOf(look transport.Reply) time.Duration {
	if look.Quiet == clock.Forever {
		return forever
	}
	return look.Quiet
}

// calls returns the rule's batch, ready to run.
func (r rule) calls() (batch []transport.Call) {
	for _, request := range r.batch {
		batch = append(batch, transport.Call{Request: withDefaults(request)})
	}
	return batch
}

// assertOutcome compares a master's replies, messages and keys with the rule's.
func (r rule) assertOutcome(t *testing.T, batch []transport.Call, received mailbox, stored map[string]key) {
	t.Helper()
	want := map[string]key{}
	for _, k := range slices.Concat(r.given, r.changes) {
		k.name = r.prefix + k.name
		if want[k.name] = k; k.value == "" {
			delete(want, k.name)
		}
	}
	delete(stored, transport.TokenKey("lock")) // only Status reads it

	assert.Equal(t, r.want, summarize(batch))
	assert.Equal(t, r.messages, strings.Join(received, ", "))
	assert.Equal(t, want, stored)
}

// A mailbox lists the messages that have reached a waiter, such as "ann: go" or "bob: next".
type mailbox []string

// subscribed matches the channels of the waiters that are connected.
var subscribed = regexp.MustCompile(`^to:(\w+)$`)

// publish reports whether a message has reached a waiter.
func (m *mailbox) publish(channel, message string) bool {
	waiter := subscribed.FindStringSubmatch(channel)
	if waiter == nil {
		return false
	}
	meanings := map[string]string{"lock": "go", "lock" + transport.NextSuffix: "next", "": "roll call"}
	*m = append(*m, waiter[1]+": "+cmp.Or(meanings[message], message))
	return true
}

// withDefaults completes a request, by default for "lock". Unless it is a waiter's, it comes from the client "mine".
func withDefaults(r request) *request {
	r.Name = cmp.Or(r.Name, "lock")
	if r.Op != transport.OpWait && r.Op != transport.OpLeave {
		r.Value, r.Token = cmp.Or(r.Value, "mine"), cmp.Or(r.Token, token)
		r.TTL, r.Retention = cmp.Or(r.TTL, lease), max(cmp.Or(r.Retention, retention), 0)
	}
	return &r
}

// summarize lists a batch's replies, such as "held, done token+1".
func summarize(batch []transport.Call) string {
	var all []string
	for _, call := range batch {
		r := call.Reply
		text := r.Status.String()
		switch {
		case transport.CauseOf(r.Err) == transport.CauseBadCounter:
			text = "bad counter"
		case r.Err != nil:
			text = "error"
		case r.Token == 1: // see Reply.HandedOver
			text += " and passed on"
		case r.Token == token:
			text += " token"
		case r.Token == now:
			text += " now"
		case r.Token != 0:
			text += fmt.Sprintf(" token%+d", r.Token-token)
		}
		if _, waiter, ok := strings.Cut(r.Holder, "-to:"); ok && transport.IsReservation(r.Holder) {
			text += " for " + waiter
		}
		if r.Survey != nil {
			text += fmt.Sprint(" in slot ", r.Survey.Offered, " of ", describeSlots(r.Survey))
		}
		switch {
		case r.Quiet > day:
			text += " until woken"
		case r.Quiet > 0:
			text += fmt.Sprint(" until +", r.Quiet.Milliseconds())
		}
		all = append(all, text)
	}
	return strings.Join(all, ", ")
}

// describeSlots has a letter for each slot in a survey: h if it is held, r if it is reserved for an earlier
// waiter, and o if it is open to the client.
func describeSlots(s *transport.Survey) (letters string) {
	for _, holder := range s.Holders {
		switch {
		case holder == "":
			letters += "o"
		case transport.IsReservation(holder):
			letters += "r"
		default:
			letters += "h"
		}
	}
	return letters
}
