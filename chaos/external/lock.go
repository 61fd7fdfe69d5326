package external

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock"
)

// locker is a client of the scheme that a program implements. A program has one lock at a time.
type locker struct {
	program *program
	fail    func(error)          // does not return
	hold    atomic.Pointer[hold] // the last grant; nil after its release
}

// Start starts a command as a lock program, and describes the lock to it. If the program fails later, fail is called, which must not
// return: without its program, the client cannot go on.
func Start(command string, lock Open, fail func(error)) (chaos.Locker, error) {
	p, err := start(command, replyTimeout<<lock.Doublings)
	if err != nil {
		return nil, err
	}
	got, err := p.do(request{Do: "open", Open: &lock})
	if err == nil && got.Error != nil {
		err = fmt.Errorf("%w: open: %s", ErrProgram, got.failure())
	}
	return &locker{program: p, fail: fail}, err
}

func (l *locker) do(action string) reply {
	got, err := l.program.do(request{Do: action})
	if err != nil {
		l.fail(err)
	}
	return got
}

// Acquire implements chaos.Locker. The program has the name of the lock already.
func (l *locker) Acquire(context.Context, string) (chaos.Hold, error) {
	got := l.do("acquire")
	switch {
	case got.Error != nil:
		return nil, serverError(got.failure())
	case got.Granted == nil:
		l.fail(fmt.Errorf(`%w: acquire: the reply has neither "granted" nor "error"`, ErrProgram))
	case !*got.Granted && got.Reason == "":
		return nil, redlock.ErrHeld
	case !*got.Granted:
		return nil, fmt.Errorf("%w: %s", redlock.ErrHeld, got.Reason)
	}
	h := &hold{l, got.Token}
	l.hold.Store(h)
	return h, nil
}

// serverError is the reason why a program could not ask for the lock. It matches redlock.ErrNoQuorum.
type serverError string

func (e serverError) Error() string        { return string(e) }
func (e serverError) Is(target error) bool { return target == redlock.ErrNoQuorum }

type hold struct {
	locker *locker
	token  redlock.Token
}

func (h *hold) Token() redlock.Token { return h.token }

// Remaining returns how long the program considers its lock valid, a century if the lock has no end.
func (h *hold) Remaining() time.Duration {
	if h.locker.hold.Load() != h {
		return 0
	}
	got := h.locker.do("remaining")
	switch {
	case got.Error != nil:
		return 0
	case got.RemainingMS == nil:
		return 100 * 365 * 24 * time.Hour
	}
	return time.Duration(*got.RemainingMS * float64(time.Millisecond))
}

func (h *hold) Extend(context.Context) error { return h.change("extend") }

func (h *hold) Release(context.Context) error {
	h.locker.hold.Store(nil)
	return h.change("release")
}

func (h *hold) change(action string) error {
	if got := h.locker.do(action); got.Error != nil {
		return fmt.Errorf("%s: %s", action, got.failure())
	}
	return nil
}
