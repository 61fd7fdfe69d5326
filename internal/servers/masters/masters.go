// Package masters starts Redis masters and injects faults into them. It is an implementation detail
// of the chaos harness.
//
// A [Pool] starts masters and resets them between runs. A [Kind] determines how they run: [Process]
// starts redis-server processes, [Existing] uses externally managed masters, and the subpackages
// use containers and miniredis.
//
// If a fault injection method returns a nil error, the fault has taken effect, and the returned
// proof describes how this was verified. The proof starts with "emulated:" if the master only
// behaves as though it had the fault. If the fault did not take effect, the error wraps
// [ErrUnsupported] or [ErrNoEffect].
//
// Close leaves no processes, containers, goroutines, ports or files behind. On Linux, the processes
// also exit if the harness is killed. On an externally managed master, Close deletes only the keys
// that the harness wrote.
//
// Limitations:
//   - Kill only terminates a process, so anything redis-server wrote to a file survives in the
//     kernel's page cache. With appendfsync everysec, PowerLoss is therefore emulated by truncating
//     the append-only file to its size one second earlier.
//   - A preloaded library (clocklib/clocklib.c) shifts a redis-server's wall clock and leaves all
//     other clocks alone. It requires Linux and a C compiler.
//   - A master's port is unbound while it is down. If another process takes the port, Restart waits
//     for it.
package masters

import (
	"context"
	"errors"
	"fmt"
)

var (
	// ErrUnsupported indicates that a fault cannot be injected on this machine or into this kind of
	// master.
	ErrUnsupported = errors.New("not supported here")
	// ErrKind indicates that no master of this kind supports a fault, so a run may skip it. It
	// wraps ErrUnsupported.
	ErrKind = Unsupported("masters of this kind cannot")
	// ErrNoEffect indicates that a fault was injected but its effect could not be verified.
	ErrNoEffect = errors.New("the fault had no effect")
)

// A Kind is a way of running masters.
type Kind interface {
	// String returns the kind's name, as accepted by the --nodes flag.
	String() string
	// Available returns a one-line description of what the masters run on, or a one-line error
	// explaining why this machine cannot run them.
	Available(ctx context.Context) (string, error)
	// Prepare performs the setup shared by all masters with the given persistence mode and returns
	// a function that starts one. The masters may store files in dir, which the caller must remove.
	Prepare(ctx context.Context, dir string, persistence Persistence) (StartFunc, error)
}

// A StartFunc starts a master and waits until it replies to PING.
type StartFunc func(ctx context.Context, name string) (*Master, error)

// Persistence determines what data a master keeps across Kill and Restart.
type Persistence int

const (
	NoPersistence Persistence = iota // nothing
	AOFAlways                        // all acknowledged writes (AOF with appendfsync always)
	AOFEverysec                      // likewise, but a power loss drops the last second (everysec)
)

// Config describes the masters to start.
type Config struct {
	Kind        Kind
	N           int // 1 to 26
	Persistence Persistence
	// Dir is an existing working folder, which the caller must remove. In-process masters do not
	// need one.
	Dir string
}

// Start starts c.N masters in parallel, named "A", "B" and so on, and waits until they all reply to
// PING. If any fails to start, the others are closed. ctx applies only to startup, not to the
// masters' lifetime.
func Start(ctx context.Context, c Config) ([]*Master, error) {
	return NewPool(c.Kind, c.Dir).Take(ctx, c.N, c.Persistence)
}

// Name returns the name of the master with zero-based index i.
func Name(i int) string { return string(rune('A' + i)) }

// Unsupported formats a one-line error that matches [ErrUnsupported] but is not prefixed with its
// text.
func Unsupported(format string, args ...any) error {
	return unsupportedError{fmt.Errorf(format, args...)}
}

type unsupportedError struct{ error }

func (e unsupportedError) Is(target error) bool { return target == ErrUnsupported }
func (e unsupportedError) Unwrap() error        { return e.error }

// Reason returns err's message. If err wraps an error from [Unsupported], Reason returns only that
// error's message, without the step that failed. An error that wraps [ErrKind] keeps its full
// message, because ErrKind's text is incomplete without the step.
func Reason(err error) string {
	if unsupported, ok := errors.AsType[unsupportedError](err); ok && !errors.Is(err, ErrKind) {
		return unsupported.Error()
	}
	return err.Error()
}

// NoEffect formats an error that wraps [ErrNoEffect].
func NoEffect(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrNoEffect, fmt.Errorf(format, args...))
}
