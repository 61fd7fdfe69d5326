//go:build !race

package transport_test

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	lua "github.com/yuin/gopher-lua"

	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// This file lets script_tokens_test.go run the real Lua script without a server, on masters whose
// clocks the test controls.

// An interpreter runs one version of the lock script on any luaMaster.
type interpreter struct {
	*lua.LState
	t      *testing.T
	script *lua.LFunction
	master *luaMaster // the master that the script is currently running on
}

// newInterpreter compiles a script, and provides it with redis.pcall.
func newInterpreter(t *testing.T, text string) *interpreter {
	t.Helper()
	in := &interpreter{LState: lua.NewState(), t: t}
	t.Cleanup(in.Close)
	var err error
	in.script, err = in.LoadString(text)
	require.NoError(t, err)

	in.SetGlobal("redis", in.SetFuncs(in.NewTable(), map[string]lua.LGFunction{"pcall": in.redisPcall}))
	in.SetGlobal("tonumber", in.NewFunction(toNumber))
	return in
}

// toNumber replaces gopher-lua's tonumber, which unlike Redis's refuses a whole number beyond 64 bits.
func toNumber(l *lua.LState) (results int) {
	if n, err := strconv.ParseFloat(strings.TrimSpace(l.ToString(1)), 64); err == nil {
		l.Push(lua.LNumber(n))
	} else {
		l.Push(lua.LNil)
	}
	return 1
}

// redisPcall implements redis.pcall. It reads a command from the Lua stack, and pushes the reply.
func (in *interpreter) redisPcall(*lua.LState) (results int) {
	in.Push(in.command(in.arguments()))
	return 1
}

// arguments returns the arguments of the running Go function.
func (in *interpreter) arguments() []string {
	words := make([]string, in.GetTop())
	for i := range words {
		words[i] = in.ToString(i + 1)
	}
	return words
}

// list converts words to a Lua array.
func (in *interpreter) list(words []string) *lua.LTable {
	list := in.CreateTable(len(words), 0)
	for _, word := range words {
		list.Append(lua.LString(word))
	}
	return list
}

// eval runs the script as EVAL would, and returns its reply.
func (in *interpreter) eval(keys, args []string) string {
	in.SetGlobal("KEYS", in.list(keys))
	in.SetGlobal("ARGV", in.list(args))
	require.NoError(in.t, in.CallByParam(lua.P{Fn: in.script, NRet: 1, Protect: true}))
	defer in.Pop(1)
	return in.ToString(-1)
}

// command runs a Redis command for the script. It emulates the commands that the store lacks.
func (in *interpreter) command(words []string) lua.LValue {
	store, now := in.master.Master.Store("lock"), in.master.now()
	switch words[0] {
	case "TIME":
		return in.list([]string{fmt.Sprint(now.Unix()), fmt.Sprint(now.Nanosecond() / 1000)})
	case "MGET":
		values := in.CreateTable(len(words), 0)
		for _, key := range words[1:] {
			values.Append(in.command([]string{"GET", key}))
		}
		return values
	case "PTTL":
		_, ttl, _ := store.Get(words[1], now)
		return lua.LNumber(ttl.Milliseconds())
	case "PUBLISH":
		return lua.LNumber(0) // no subscribers
	case "SET":
		makeExpiryRelative(words, now)
	}

	text, ok, err := store.Do(now, words...)
	require.NoError(in.t, err)
	switch {
	case !ok:
		return lua.LFalse // how Redis passes a nil reply to Lua
	case words[0] == "DEL" || words[0] == "PEXPIRE":
		return lua.LVAsNumber(lua.LString(text))
	}
	return lua.LString(text)
}

// makeExpiryRelative rewrites the PXAT option of a SET command as PX, which the store supports.
func makeExpiryRelative(set []string, now time.Time) {
	const option, millis = 3, 4 // positions in: SET key value PXAT milliseconds
	if set[option] == "PXAT" {
		expiry := int64(lua.LVAsNumber(lua.LString(set[millis])))
		set[option], set[millis] = "PX", fmt.Sprint(expiry-now.UnixMilli())
	}
}

// A luaMaster is a fake master that handles requests with the real script, instead of the Go model.
type luaMaster struct {
	*history // the test run, which has the true time and the interpreter
	fake.Link
	offset      time.Duration // how far its clock is ahead of true time
	latest      time.Time     // the latest time that its clock has shown before a jump
	partitioned bool
	requests    []*transport.Request // every request sent to it, so that any of them can arrive again
}

func newLuaMaster(h *history) *luaMaster {
	m := &luaMaster{history: h}
	m.Link = fake.Link{Master: fake.New(len(h.masters), new(sync.Mutex), m.now), Run: m.receive}
	return m
}

func (m *luaMaster) now() time.Time { return epoch.Add(m.elapsed + m.offset) }

// receive records a request, and runs it unless the master is partitioned.
func (m *luaMaster) receive(r *transport.Request) transport.Reply {
	m.requests = append(m.requests, r)
	if m.partitioned {
		return transport.Reply{Err: transport.TooLate(r.Timeout)}
	}
	return m.run(r)
}

// run passes one request to the script, which takes 10 µs.
func (m *luaMaster) run(r *transport.Request) transport.Reply {
	m.elapsed += 10 * time.Microsecond
	m.interpreter.master = m
	batch := []transport.Call{{Request: r}}
	transport.RunScript(batch, m.interpreter.eval)
	if m.hidesTime {
		batch[0].Reply.Time = 0
	}
	return batch[0].Reply
}
