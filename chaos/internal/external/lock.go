package external

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock"
)

// A locker adapts a lock program to chaos.Locker. A program holds at most one lock at a time.
type locker struct {
	program *program
	fail    func(error)          // does not return
	hold    atomic.Pointer[hold] // latest grant; nil once released
}

// Start runs command as a lock program and sends it the lock's settings. If the program later
// fails, fail is called. It must not return, because the client cannot continue without the
// program.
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

// do sends a request and returns the program's reply. If the program fails, do does not return.
func (l *locker) do(action string) reply {
	got, err := l.program.do(request{Do: action})
	if err != nil {
		l.fail(err)
	}
	return got
}

// Acquire implements [chaos.Locker]. It ignores the name, which the program received at startup.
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

// A serverError explains why a program could not request the lock. It matches redlock.ErrNoQuorum.
type serverError string

func (e serverError) Error() string        { return string(e) }
func (e serverError) Is(target error) bool { return target == redlock.ErrNoQuorum }

type hold struct {
	locker *locker
	token  redlock.Token
}

func (h *hold) Token() redlock.Token { return h.token }

// Remaining returns how much longer the program considers the lock valid, or a century if the lock
// never expires. It returns 0 if h was released or replaced, or if the program replies with an
// error.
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
