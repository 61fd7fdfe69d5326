package chaos

import (
	"cmp"
	"errors"
	"fmt"
	"sync"

	"github.com/quorumlock/quorumlock/redlock"
)

// A Snapshot is the state of the resource.
type Snapshot struct {
	Value   int
	Version int // the number of accepted writes
}

// A Store is the protected resource: a single value behind a guard. If the guard refuses an
// operation, the error matches [ErrStale].
type Store interface {
	Read(token redlock.Token) (Snapshot, error)
	// Write sets the value. The base argument is the snapshot that the writer read.
	Write(token redlock.Token, base Snapshot, value int) error
}

// A Register serializes and records the operations on a [Store]. The harness measures corruption
// from these records alone.
type Register struct {
	store  Store
	record func(Event)

	mu      sync.Mutex
	version int           // writes accepted so far
	largest redlock.Token // the largest token of an accepted operation
}

// NewRegister returns a Register for a fresh store. It calls record for every operation.
func NewRegister(store Store, record func(Event)) *Register {
	return &Register{store: store, record: record}
}

// Read returns the current state. An error that does not match [ErrStale] means that the store
// failed, in which case no event is recorded.
func (r *Register) Read(client string, token redlock.Token) (Snapshot, error) {
	return r.ReadMarked(client, token, 0)
}

// ReadMarked is like [Register.Read], for a store with [GuardMark]. Unless mark is 0, the store
// receives it in place of the token. The event always records the token.
func (r *Register) ReadMarked(client string, token redlock.Token, mark int64) (Snapshot, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	found, err := r.store.Read(cmp.Or(mark, token))
	switch {
	case errors.Is(err, ErrStale):
		r.record(Event{Actor: client, Kind: Refused, Op: Read, Token: token, Text: err.Error()})
		return found, err
	case err != nil:
		return found, fmt.Errorf("read: %w", err)
	}
	r.largest = max(r.largest, token)
	r.record(Event{Actor: client, Kind: Read, Token: token, Value: found.Value})
	return found, nil
}

// Write sets the value and returns the new state. An accepted write is recorded as a lost update if
// the value has changed since the writer read it, and as stale if the resource has seen a larger
// token. An error that does not match [ErrStale] means that the store failed, in which case no
// event is recorded.
func (r *Register) Write(client string, token redlock.Token, base Snapshot, value int) (Snapshot, error) {
	return r.WriteMarked(client, token, 0, base, value)
}

// WriteMarked is like [Register.Write], with a mark as in [Register.ReadMarked].
func (r *Register) WriteMarked(client string, token redlock.Token, mark int64, base Snapshot, value int) (Snapshot, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	err := r.store.Write(cmp.Or(mark, token), base, value)
	switch {
	case errors.Is(err, ErrStale):
		r.record(Event{Actor: client, Kind: Refused, Op: Wrote, Token: token, Value: value, Text: err.Error()})
		return Snapshot{}, err
	case err != nil:
		return Snapshot{}, fmt.Errorf("write of %d: %w", value, err)
	}
	e := Event{
		Actor: client, Kind: Wrote, Token: token, Value: value,
		Lost: base.Version != r.version, Stale: token < r.largest,
	}
	r.version++
	r.largest = max(r.largest, token)
	r.record(e)
	return Snapshot{Value: value, Version: r.version}, nil
}
