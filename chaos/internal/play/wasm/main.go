//go:build js

// Command wasm is the playground's engine. It runs in a web worker; see page/worker.js.
package main

import (
	"encoding/json"
	"runtime/debug"
	"syscall/js"

	"github.com/quorumlock/quorumlock/chaos/internal/play"
)

func main() {
	debug.SetGCPercent(800) // each run produces a lot of short-lived garbage
	expose("open", func(args []js.Value) (any, error) {
		return play.Open(args[0].String())
	})
	expose("search", func(args []js.Value) (any, error) {
		return play.Search(args[0].String(), args[1].Int(), args[2].Int())
	})
	expose("readAddress", func(args []js.Value) (any, error) {
		return play.ReadAddress(args[0].String()), nil
	})
	expose("readFields", func(args []js.Value) (any, error) {
		var values map[string]string
		err := json.Unmarshal([]byte(args[0].String()), &values)
		return play.ReadFields(values), err
	})
	js.Global().Call("started")
	select {}
}

// expose makes f callable from JavaScript as a method of the worker's global engine object.
func expose(name string, f func([]js.Value) (any, error)) {
	js.Global().Get("engine").Set(name, js.FuncOf(func(_ js.Value, args []js.Value) any {
		var data []byte
		result, err := f(args)
		if err == nil {
			data, err = json.Marshal(result)
		}
		if err != nil {
			return map[string]any{"error": err.Error()}
		}
		return map[string]any{"json": string(data)}
	}))
}
