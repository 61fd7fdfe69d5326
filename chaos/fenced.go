package chaos

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// A FencedValue is a number protected by a guard from package fence, such as a [fence.Value].
type FencedValue interface {
	Read(ctx context.Context, token redlock.Token) (int, error)
	Write(ctx context.Context, token redlock.Token, value int) error
}

// errSameToken marks the refusal of a token that is not smaller than the largest, but equal to it.
var errSameToken = errors.New("another holder has already used")

// The range of tokens that package fence accepts.
const minToken, maxToken redlock.Token = 1, 1<<53 - 1

// fenced is the Store for token-based guards. It lets package fence accept or refuse each
// operation, so that verdicts apply to the guards that services actually use.
type fenced struct {
	guard Guard
	value FencedValue

	mu        sync.Mutex
	version   int
	lastWrite redlock.Token // token of the last write, as passed to package fence
	started   bool          // whether the first token has determined offset
	offset    redlock.Token
}

// NewFenced returns a store for [GuardWrites] or [GuardReadsWrites]. The value must not have seen a
// token greater than 1.
func NewFenced(guard Guard, value FencedValue) Store {
	return &fenced{guard: guard, value: value, lastWrite: minToken}
}

func (f *fenced) Read(ctx context.Context, token redlock.Token) (Snapshot, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	sent := f.inRange(token)
	if f.guard == GuardWrites {
		// Package fence checks every read, so use a bare token that passes and changes nothing.
		ctx, sent = context.Background(), f.lastWrite
	}
	value, err := f.value.Read(ctx, sent)
	if err != nil {
		return Snapshot{}, f.storeError(token, err)
	}
	return Snapshot{Value: value, Version: f.version}, nil
}

func (f *fenced) Write(ctx context.Context, token redlock.Token, _ Snapshot, value int) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	sent := f.inRange(token)
	if err := f.value.Write(ctx, sent, value); err != nil {
		return f.storeError(token, err)
	}
	f.version++
	f.lastWrite = sent
	return nil
}

// inRange maps token into the range that package fence accepts. Other locks may have no token (0)
// or use nanosecond timestamps. If a run's first token is out of range, inRange records an offset
// that shifts all of the run's tokens to the middle of the range, which preserves their order. A
// token that is still out of range is clamped.
func (f *fenced) inRange(token redlock.Token) redlock.Token {
	if !f.started && (token < minToken || token > maxToken) {
		f.offset = maxToken/2 - token
	}
	f.started = true
	return min(max(token+f.offset, minToken), maxToken)
}

// storeError converts a refusal from package fence to a Store error that shows the original tokens.
func (f *fenced) storeError(token redlock.Token, err error) error {
	var stale *fence.StaleError
	switch {
	case !errors.As(err, &stale):
		return err
	case stale.Seen == stale.Token:
		return fmt.Errorf("%w fencing token: %w %d", ErrStale, errSameToken, token)
	}
	return StaleError(f.guard, token, Snapshot{}, stale.Seen-f.offset, 0)
}
