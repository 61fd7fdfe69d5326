package chaos

import (
	"errors"
	"sync"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// A FencedValue is a number behind a guard of package fence, such as a [fence.Value].
type FencedValue interface {
	Read(token redlock.Token) (int, error)
	Write(token redlock.Token, value int) error
}

// The range of tokens that package fence accepts.
const minToken, maxToken redlock.Token = 1, 1<<53 - 1

// fenced is the store for the guards that use tokens. Package fence decides about each operation, so the verdicts are about the guards
// that services use.
type fenced struct {
	guard Guard
	value FencedValue

	mu        sync.Mutex
	version   int
	lastWrite redlock.Token // as package fence has seen it
	started   bool          // the first token has set the offset
	offset    redlock.Token
}

// NewFenced returns a store for [GuardWrites] or [GuardReadsWrites]. The value must not have seen a token above 1.
func NewFenced(guard Guard, value FencedValue) Store {
	return &fenced{guard: guard, value: value, lastWrite: minToken}
}

func (f *fenced) Read(token redlock.Token) (Snapshot, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	sent := f.inRange(token)
	if f.guard == GuardWrites {
		sent = f.lastWrite // package fence checks every read; this token passes and changes nothing
	}
	value, err := f.value.Read(sent)
	if err != nil {
		return Snapshot{}, f.storeError(token, err)
	}
	return Snapshot{Value: value, Version: f.version}, nil
}

func (f *fenced) Write(token redlock.Token, _ Snapshot, value int) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	sent := f.inRange(token)
	if err := f.value.Write(sent, value); err != nil {
		return f.storeError(token, err)
	}
	f.version++
	f.lastWrite = sent
	return nil
}

// inRange returns the token for package fence. Other locks may have no token (0), or count nanoseconds. If the first token of a run is
// out of range, all its tokens move by one offset to the middle of the range, which keeps their order.
func (f *fenced) inRange(token redlock.Token) redlock.Token {
	if !f.started && (token < minToken || token > maxToken) {
		f.offset = maxToken/2 - token
	}
	f.started = true
	return min(max(token+f.offset, minToken), maxToken)
}

// storeError turns a refusal of package fence into that of a Store, with the lock's own tokens.
func (f *fenced) storeError(token redlock.Token, err error) error {
	var stale *fence.StaleError
	if errors.As(err, &stale) {
		return StaleError(f.guard, token, Snapshot{}, stale.Seen-f.offset, 0)
	}
	return err
}
