// Package introspect answers two questions for which Go has no plain expression.
package introspect

import (
	"reflect"
	"runtime"
	"strconv"
	"strings"
)

// IsNil reports whether x is nil, or holds a nil pointer or function.
func IsNil(x any) bool {
	v := reflect.ValueOf(x)
	return x == nil || (v.Kind() == reflect.Pointer || v.Kind() == reflect.Func) && v.IsNil()
}

// GoroutineID returns the number that stack traces show for the calling goroutine. It is slow, and meant
// for callers that have no context or other value to tell goroutines apart.
func GoroutineID() int {
	// The trace starts with a line like "goroutine 18 [running]:".
	var trace [64]byte
	id, _ := strconv.Atoi(strings.Fields(string(trace[:runtime.Stack(trace[:], false)]))[1])
	return id
}
