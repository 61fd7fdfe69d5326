//go:build !race

package transport_test

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	lua "github.com/yuin/gopher-lua"

	"github.com/quorumlock/quorumlock/internal/testing/simredis"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// This file runs the real script on a simulated server, whose clock stands at epoch and which can
// refuse any command. The cases are in script_rules_test.go, script_readers_test.go and
// script_reports_test.go.

// A scriptServer gives a script the commands of a simulated server.
type scriptServer struct {
	*simredis.Server
	*interpreter
	refuses []string // a command fails if it begins with one of these
	refusal string   // the error of such a command
	info    string   // replaces the reply to INFO, unless it is empty
}

// otherType is the value of a key that the server treats as a hash or a list.
const otherType = "not a string"

// withScriptServer runs a test on an empty server.
func withScriptServer(t *testing.T, in *interpreter, test func(*testing.T, *scriptServer)) {
	synctest.Test(t, func(t *testing.T) {
		network := simredis.NewNetwork(1)
		defer network.Close()
		s := &scriptServer{Server: network.NewServer(), interpreter: in, refusal: "NOPERM refused"}
		s.StepClock(time.Until(epoch))

		in.t = t
		in.SetGlobal("redis", in.SetFuncs(in.NewTable(), map[string]lua.LGFunction{"pcall": s.pcall}))
		in.SetGlobal("bit", in.SetFuncs(in.NewTable(), map[string]lua.LGFunction{
			"band":   bitFunction(func(a, b uint32) uint32 { return a & b }),
			"bxor":   bitFunction(func(a, b uint32) uint32 { return a ^ b }),
			"bnot":   bitFunction(func(a, _ uint32) uint32 { return ^a }),
			"rshift": bitFunction(func(a, b uint32) uint32 { return a >> b }),
		}))
		test(t, s)
	})
}

// bitFunction returns a function of Redis's bit library, which gopher-lua lacks.
func bitFunction(f func(a, b uint32) uint32) lua.LGFunction {
	return func(l *lua.LState) int {
		l.Push(lua.LNumber(int32(f(uint32(l.ToInt64(1)), uint32(l.ToInt64(2))))))
		return 1
	}
}

// pcall implements redis.pcall.
func (s *scriptServer) pcall(*lua.LState) (results int) {
	s.Push(s.toLua(s.reply(s.arguments())))
	return 1
}

// reply runs a command. It adds what the simulated server lacks.
func (s *scriptServer) reply(words []string) any {
	command := strings.Join(words, " ")
	switch {
	case slices.ContainsFunc(s.refuses, func(start string) bool { return strings.HasPrefix(command, start) }):
		return errors.New(s.refusal)
	case words[0] == "INFO" && s.info != "":
		return s.info
	case words[0] == "GET" && s.Do(words...) == otherType:
		return errors.New("WRONGTYPE the key holds the wrong kind of value")
	case words[0] == "PEXPIRE" && slices.Contains(words, "GT"):
		if s.Do("PTTL", words[1]).(int64) >= int64(lua.LVAsNumber(lua.LString(words[2]))) {
			return int64(0)
		}
	}
	return s.Do(words...)
}

// toLua converts a reply as Redis does.
func (s *scriptServer) toLua(reply any) lua.LValue {
	table := s.NewTable()
	switch v := reply.(type) {
	case nil:
		return lua.LFalse
	case int64:
		return lua.LNumber(v)
	case string:
		if v == otherType { // MGET skips such a key
			return lua.LFalse
		}
		return lua.LString(v)
	case []any:
		for _, item := range v {
			table.Append(s.toLua(item))
		}
	case error:
		table.RawSetString("err", lua.LString(v.Error()))
	default:
		table.RawSetString("ok", lua.LString(fmt.Sprint(v)))
	}
	return table
}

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
	name    string
	prefix  string   // a hook puts this before every key
	refuses []string // see scriptServer
	given   keys
	batch   requests // see withDefaults
	want    string   // the replies; see summarize
	changes keys     // all other keys must keep their values and TTLs
}

// checkRules runs each rule as a subtest.
func checkRules(t *testing.T, rules []rule) {
	in := newInterpreter(t, transport.Script)
	for _, r := range rules {
		t.Run(r.name, func(t *testing.T) { withScriptServer(t, in, r.check) })
	}
}

func (r rule) check(t *testing.T, s *scriptServer) {
	s.refuses = r.refuses
	for _, k := range r.given {
		s.Do("SET", r.prefix+k.name, k.value)
		if k.ttl != forever {
			s.Do("PEXPIRE", r.prefix+k.name, fmt.Sprint(k.ttl.Milliseconds()))
		}
	}
	var batch []transport.Call
	for _, request := range r.batch {
		batch = append(batch, transport.Call{Request: withDefaults(request)})
	}

	transport.RunScript(batch, func(names, args []string) string {
		for i := range names {
			names[i] = r.prefix + names[i]
		}
		return s.eval(names, args)
	})

	assert.Equal(t, r.want, summarize(batch))
	want := map[string]key{}
	for _, k := range slices.Concat(r.given, r.changes) {
		k.name = r.prefix + k.name
		if want[k.name] = k; k.value == "" {
			delete(want, k.name)
		}
	}
	assert.Equal(t, want, s.keys())
}

// keys returns the server's keys by name, except for two that neither exclusion nor tokens rest on.
func (s *scriptServer) keys() map[string]key {
	all := map[string]key{}
	for _, found := range s.Do("SCAN", "0").([]any)[1].([]any) {
		name := found.(string)
		all[name] = key{name, s.Do("GET", name).(string), time.Duration(s.Do("PTTL", name).(int64)) * time.Millisecond}
	}
	delete(all, transport.WaitersKey("lock"))
	delete(all, transport.TokenKey("lock"))
	return all
}

// withDefaults completes a request of the client "mine" for "lock".
func withDefaults(r request) *request {
	r.Name, r.Value, r.Token = "lock", cmp.Or(r.Value, "mine"), cmp.Or(r.Token, token)
	r.TTL, r.Retention = cmp.Or(r.TTL, lease), max(cmp.Or(r.Retention, retention), 0)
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
		case r.Token == token:
			text += " token"
		case r.Token == now:
			text += " now"
		case r.Token != 0:
			text += fmt.Sprintf(" token%+d", r.Token-token)
		}
		if r.Survey != nil {
			text += fmt.Sprint(" in slot ", r.Survey.Offered)
		}
		all = append(all, text)
	}
	return strings.Join(all, ", ")
}
