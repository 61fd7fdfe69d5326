// Package masters is plumbing of the chaos harness: it starts Redis masters and injects faults into
// them.
//
// A [Pool] starts masters and resets them between runs. Each [Kind] runs them in its own way: [Process] as redis-server
// processes, [Existing] uses masters that another user runs, and the packages below this one use containers and miniredis.
//
// A fault has taken effect when its method returns nil, and the text that it returns says how that was proved. The text
// starts with "emulated:" if the master only behaves as if it had the fault. Otherwise the error wraps [ErrUnsupported] or
// [ErrNoEffect].
//
// After Close nothing is left: no process, container, goroutine, port or file. Processes also end when the harness is killed
// (on Linux). A master that another user runs loses the keys that the harness wrote, and no others.
//
// Limits:
//   - Kill ends a process. What redis-server has written to a file stays, because the kernel has it. So PowerLoss with
//     appendfsync everysec is emulated: it cuts the append-only file back to its size of a second before.
//   - A preloaded library (clocklib/clocklib.c) changes the wall clock of a redis-server, and no other clock. It needs Linux
//     and a C compiler.
//   - While a master is down its port is free. Restart waits if another process has taken it.
package masters

import (
	"context"
	"errors"
	"fmt"
)

var (
	// ErrUnsupported means that this kind of master, or this machine, cannot have the fault.
	ErrUnsupported = errors.New("not supported here")
	// ErrKind means that no master of this kind can have the fault, so a run may leave it out. It wraps ErrUnsupported.
	ErrKind = Unsupported("masters of this kind cannot")
	// ErrNoEffect means that a fault was injected, and its proof failed.
	ErrNoEffect = errors.New("the fault had no effect")
)

// Kind is a way to run masters.
type Kind interface {
	// String returns the name of the kind, as in a command's --nodes flag.
	String() string
	// Available returns one line that says what the masters run on. The error, also one line, says why this machine cannot
	// run them.
	Available(ctx context.Context) (string, error)
	// Prepare does the work that all masters with one persistence share, and returns the function that starts one. They may
	// use the folder dir, which the caller removes.
	Prepare(ctx context.Context, dir string, persistence Persistence) (StartFunc, error)
}

// StartFunc starts a master and returns when it replies to PING.
type StartFunc func(ctx context.Context, name string) (*Master, error)

// Persistence is what a master keeps across Kill and Restart.
type Persistence int

const (
	NoPersistence Persistence = iota // nothing
	AOFAlways                        // everything that it has acknowledged: append-only file, appendfsync always
	AOFEverysec                      // the same with appendfsync everysec: after a power loss, the last second is missing
)

// Config describes masters to start.
type Config struct {
	Kind        Kind
	N           int // 1 to 26
	Persistence Persistence
	Dir         string // an existing folder to work in, which the caller removes; not needed by masters in this process
}

// Start starts N masters in parallel, named "A", "B" and so on, and returns when all reply to PING. If one fails, Start
// closes the others. ctx bounds the start, not the life of the masters.
func Start(ctx context.Context, c Config) ([]*Master, error) {
	return NewPool(c.Kind, c.Dir).Take(ctx, c.N, c.Persistence)
}

// Name returns the name of the i-th master, counted from 0.
func Name(i int) string { return string(rune('A' + i)) }

// Unsupported returns an error that wraps ErrUnsupported and whose text is one line without a prefix.
func Unsupported(format string, args ...any) error {
	return unsupportedError{fmt.Errorf(format, args...)}
}

type unsupportedError struct{ error }

func (e unsupportedError) Is(target error) bool { return target == ErrUnsupported }
func (e unsupportedError) Unwrap() error        { return e.error }

// Reason returns the text of an error. If the error wraps ErrUnsupported, it omits the step that failed, except where ErrKind refers to it.
func Reason(err error) string {
	if unsupported, ok := errors.AsType[unsupportedError](err); ok && !errors.Is(err, ErrKind) {
		return unsupported.Error()
	}
	return err.Error()
}

// NoEffect returns an error that wraps ErrNoEffect.
func NoEffect(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrNoEffect, fmt.Errorf(format, args...))
}
