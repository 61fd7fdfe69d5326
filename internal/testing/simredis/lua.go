package simredis

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/parse"
)

type script = lua.FunctionProto

// compiled caches compiled scripts by hash. It is shared by all networks.
var compiled sync.Map

func compile(hash, text string) (*script, error) {
	if known, ok := compiled.Load(hash); ok {
		return known.(*script), nil
	}
	statements, err := parse.Parse(strings.NewReader(text), "user_script")
	if err != nil {
		return nil, fmt.Errorf("ERR Error compiling script: %w", err)
	}
	script, err := lua.Compile(statements, "user_script")
	if err != nil {
		return nil, fmt.Errorf("ERR Error compiling script: %w", err)
	}
	compiled.Store(hash, script)
	return script, nil
}

// An interpreter runs scripts for all the servers in a network.
type interpreter struct {
	*lua.LState
	server *Server // server running the current script
}

// newInterpreter returns a Lua interpreter that provides redis.call, redis.pcall and a
// redis.acl_check_cmd that permits everything.
func newInterpreter() *interpreter {
	in := &interpreter{LState: lua.NewState(lua.Options{RegistryMaxSize: 1 << 16})}
	in.SetGlobal("redis", in.SetFuncs(in.NewTable(), map[string]lua.LGFunction{
		"pcall": func(*lua.LState) int {
			in.Push(in.toLua(in.command()))
			return 1
		},
		"call": func(*lua.LState) int {
			reply := in.command()
			if err, failed := reply.(error); failed {
				in.RaiseError("%v", err)
			}
			in.Push(in.toLua(reply))
			return 1
		},
		"acl_check_cmd": func(*lua.LState) int {
			in.Push(lua.LTrue)
			return 1
		},
	}))
	in.memoizeMatch()
	return in
}

// memoizeMatch memoizes string.match. This pays off because gopher-lua recompiles the pattern on
// every call, and all masters parse the same strings.
func (in *interpreter) memoizeMatch() {
	const limit = 10000
	library := in.GetGlobal("string").(*lua.LTable)
	match := library.RawGetString("match").(*lua.LFunction).GFunction
	known := map[[3]lua.LValue][]lua.LValue{}
	library.RawSetString("match", in.NewFunction(func(*lua.LState) int {
		arguments := [3]lua.LValue{in.Get(1), in.Get(2), in.Get(3)}
		results, found := known[arguments]
		for _, result := range results {
			in.Push(result)
		}
		if !found {
			// match returns how many results it pushed. Negative indexes count from the stack's
			// top.
			for i := -match(in.LState); i < 0; i++ {
				results = append(results, in.Get(i))
			}
			if len(known) == limit {
				clear(known)
			}
			known[arguments] = results
		}
		return len(results)
	}))
}

func (in *interpreter) run(s *Server, script *script, keys, args []string) any {
	in.server = s
	in.SetGlobal("KEYS", in.list(keys))
	in.SetGlobal("ARGV", in.list(args))
	if err := in.CallByParam(lua.P{Fn: in.NewFunctionFromProto(script), NRet: 1, Protect: true}); err != nil {
		return fmt.Errorf("ERR %w", err)
	}
	defer in.Pop(1)
	return fromLua(in.Get(-1))
}

// command executes the Redis command given by the arguments to redis.call or redis.pcall.
func (in *interpreter) command() any {
	words := make([]string, in.GetTop())
	for i := range words {
		words[i] = in.ToString(i + 1)
	}
	return in.server.command(words)
}

func (in *interpreter) list(words []string) *lua.LTable {
	list := in.CreateTable(len(words), 0)
	for _, word := range words {
		list.Append(lua.LString(word))
	}
	return list
}

func (in *interpreter) field(name, text string) *lua.LTable {
	table := in.CreateTable(0, 1)
	table.RawSetString(name, lua.LString(text))
	return table
}

// toLua converts a command's reply to a Lua value. As in Redis, nil becomes false.
func (in *interpreter) toLua(reply any) lua.LValue {
	switch v := reply.(type) {
	case int64:
		return lua.LNumber(v)
	case string:
		return lua.LString(v)
	case status:
		return in.field("ok", string(v))
	case error:
		return in.field("err", v.Error())
	case []any:
		list := in.CreateTable(len(v), 0)
		for _, item := range v {
			list.Append(in.toLua(item))
		}
		return list
	}
	return lua.LFalse
}

// fromLua converts a script's result to a reply, following Redis's conversion rules.
func fromLua(value lua.LValue) any {
	switch v := value.(type) {
	case lua.LNumber:
		return int64(v)
	case lua.LString:
		return string(v)
	case lua.LBool:
		if v {
			return int64(1)
		}
	case *lua.LTable:
		if text, failed := v.RawGetString("err").(lua.LString); failed {
			return errors.New(string(text))
		}
		if text, done := v.RawGetString("ok").(lua.LString); done {
			return status(text)
		}
		list := []any{}
		for i := 1; v.RawGetInt(i) != lua.LNil; i++ {
			list = append(list, fromLua(v.RawGetInt(i)))
		}
		return list
	}
	return nil
}
