//go:build !race

package transport_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	lua "github.com/yuin/gopher-lua"

	"github.com/quorumlock/quorumlock/internal/testing/simredis"
)

// This file runs the real script on a simulated server, whose clock stands at epoch and which can
// refuse any command.

// A scriptServer gives a script the commands of a simulated server.
type scriptServer struct {
	*simredis.Server
	*interpreter
	refuses []string // a command fails if it begins with one of these
	refusal string   // the error of such a command
	info    string   // replaces the reply to INFO, unless it is empty

	// publish implements PUBLISH, and returns the number of receivers.
	publish func(channel, message string) int64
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
	case words[0] == "PUBLISH":
		return s.publish(words[1], words[2])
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
