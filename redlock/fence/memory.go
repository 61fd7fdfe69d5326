package fence

import (
	"container/list"
	"context"
	"reflect"
	"strings"
	"sync"

	"github.com/quorumlock/quorumlock/redlock"
)

// A Guard protects one resource in this process. The zero Guard is ready to use. Its methods may be called from several goroutines. It
// must not be copied after its first use.
//
// Operations start in the order of their arrival. A larger token waits only for the operations that are running: the guard refuses
// those that still wait. So an operation must end, and must not call the same guard.
type Guard struct {
	mu      sync.Mutex
	seen    redlock.Token // the largest
	running int           // operations
	current access        // of the running operations
	queue   list.List     // of *waiter, all with the token seen; with a slice, a Guard would not be comparable
}

// Do runs an operation on the resource, a read or a write, and returns its error. It refuses a stale token with [ErrStale], and does not
// run the operation then.
//
// The operation runs alone. Otherwise a later holder could use the resource between the check and the operation.
//
// The guard remembers the token even if the operation fails or panics.
func (g *Guard) Do(token redlock.Token, operation func() error) error {
	return g.run(context.Background(), access{token: token}, operation)
}

// Read is like [Guard.Do] for an operation that changes nothing. Reads with the same token run together.
func (g *Guard) Read(token redlock.Token, operation func() error) error {
	return g.run(context.Background(), access{token: token, read: true}, operation)
}

// Guards has a [Guard] for each resource of a fixed set, by name. The zero Guards is ready to use. Its methods may be called from
// several goroutines. It must not be copied after its first use.
//
// Guards keeps a token for each name forever, because a guard without one accepts every token. So pass only names of resources that
// exist, and not names that clients invent. If resources are created and deleted, store each token with its resource, as [SQL] and
// [Redis] do.
type Guards struct {
	mu     sync.Mutex
	guards map[string]*Guard
}

// Do is [Guard.Do] for one resource. Operations on different resources do not wait for each other.
func (g *Guards) Do(resource string, token redlock.Token, operation func() error) error {
	return g.guard(resource).Do(token, operation)
}

// Read is [Guard.Read] for one resource.
func (g *Guards) Read(resource string, token redlock.Token, operation func() error) error {
	return g.guard(resource).Read(token, operation)
}

func (g *Guards) guard(resource string) *Guard {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.guards == nil {
		g.guards = map[string]*Guard{}
	}
	guard := g.guards[resource]
	if guard == nil {
		guard = new(Guard)
		g.guards[strings.Clone(resource)] = guard // if the caller reused the bytes, the guard would lose its token
	}
	return guard
}

// A Value is a value in memory that can be used only with a token. The zero Value has the zero T. Its methods may be called from several
// goroutines. It must not be copied after its first use. If T is a string or a slice, the Value keeps a copy of it. Do not change
// the slice that Read returns, or anything else that a T points to.
type Value[T any] struct {
	guard Guard
	value T
}

// NewValue returns a guarded value.
func NewValue[T any](value T) *Value[T] { return &Value[T]{value: clone(value)} }

// Read returns the value. From then on, the guard refuses smaller tokens.
func (v *Value[T]) Read(token redlock.Token) (value T, err error) {
	err = v.guard.Read(token, func() error { value = v.value; return nil })
	return value, err
}

// Write sets the value. From then on, the guard refuses smaller tokens.
func (v *Value[T]) Write(token redlock.Token, value T) error {
	return v.guard.Do(token, func() error { v.value = clone(value); return nil })
}

// clone returns a copy of a string or a slice, whose bytes the caller may reuse. It also copies the
// strings and slices among a slice's elements, and returns other values as they are.
func clone[T any](value T) T {
	detach(reflect.ValueOf(&value).Elem())
	return value
}

// detach replaces a string or a slice with a copy.
func detach(v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		v.SetString(strings.Clone(v.String()))
	case reflect.Slice:
		v.Set(reflect.AppendSlice(v.Slice3(0, 0, 0), v))
		if kind := v.Type().Elem().Kind(); kind == reflect.String || kind == reflect.Slice {
			for i := range v.Len() {
				detach(v.Index(i))
			}
		}
	}
}
