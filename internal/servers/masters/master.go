package masters

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// A Master is a single Redis master. It is safe for concurrent use; methods that change its state
// are serialized. Injecting a fault returns an error if the master is in the wrong state: it must
// be up for Kill, up and not paused for Pause, down for Restart, and paused for Resume.
//
// A result named proof describes, for the run's history, the evidence that a fault took effect.
type Master struct {
	name    string
	url     url.URL
	client  *redis.Client
	backend Backend

	reservation io.Closer // reserves the port; nil if externally managed

	mu                 sync.Mutex // held while the state changes
	up, paused, closed bool
	replicas           []*Replica
	external           bool     // managed outside the harness
	clockBaseline      *reading // clock reading before the first step since the last reset
}

// A Backend runs the server behind a Master. The Master calls its methods one at a time, only in
// states where they are valid, and verifies that they took effect.
type Backend interface {
	// Start starts the server with whatever data it retained and waits until it replies to PING. If
	// the port is in use by another process, the error wraps ErrPortTaken.
	Start(ctx context.Context) error
	// Ended returns an error if the server has exited on its own.
	Ended() error
	// Kill terminates the server as if by SIGKILL. It is not an error if the server has already
	// exited on its own.
	Kill(ctx context.Context) error
	// LosePower is like Kill but also discards any data not yet on disk. It returns a description
	// of how this was done.
	LosePower(ctx context.Context) (string, error)
	// Pause suspends the server as if by SIGSTOP. It returns "emulated: ..." if the server only
	// appears to be suspended.
	Pause(ctx context.Context) (emulated string, err error)
	// Resume undoes Pause.
	Resume(ctx context.Context) error
	// StepClock steps the server's wall clock by d.
	StepClock(d time.Duration) error
	// Evict forces keys out through memory pressure and describes how the eviction was verified.
	Evict(ctx context.Context, policy string, keys []string) (string, error)
	// Reset clears all data, scripts, connections and faults from a running server.
	Reset(ctx context.Context) error
	// Log returns the server's output since it was last started, or "".
	Log() string
	// Close terminates the server and removes its data.
	Close() error
}

// Name returns the master's name: "A" for the first master, "B" for the second, and so on. Replicas
// have longer names.
func (m *Master) Name() string { return m.name }

// Addr returns the master's host:port, which is stable across Restart. For a master from
// [Existing], it is the address of a local relay that restricts access to the run's own keys.
func (m *Master) Addr() string { return m.url.Host }

// URL returns the URL of the master for a client that reaches it at addr, such as a proxy's
// address.
func (m *Master) URL(addr string) string {
	u := m.url
	u.Host = addr
	return u.String()
}

// Client returns the harness's own client for the master. It never retries a command.
func (m *Master) Client() *redis.Client { return m.client }

// RequireLogin sets a password for user and grants it all permissions. It is intended for tests.
// From then on, an embedded master rejects all unauthenticated connections, including those made by
// [Master.Client].
func (m *Master) RequireLogin(ctx context.Context, user, password string) error {
	if b, ok := m.backend.(interface{ RequireLogin(user, password string) }); ok {
		b.RequireLogin(user, password)
		return nil
	}
	if user == "default" {
		return m.client.ConfigSet(ctx, "requirepass", password).Err()
	}
	return m.client.ACLSetUser(ctx, user, "on", ">"+password, "~*", "&*", "+@all").Err()
}

// Keys returns the keys whose names contain [Pool.Lock].
func (m *Master) Keys(ctx context.Context) ([]string, error) {
	if own, ok := m.backend.(externalBackend); ok {
		return own.filter.Keys(ctx, m.client)
	}
	return m.client.Keys(ctx, "*"+defaultLock+"*").Result()
}

// state returns an error unless the master is up and m.paused equals paused. For an externally
// managed master, it always returns an error that wraps ErrKind. m.mu must be held.
func (m *Master) state(op string, paused bool) error {
	var problem string
	switch {
	case m.external:
		return fmt.Errorf("%w be controlled: %s master %s: the harness does not manage it", ErrKind, op, m.name)
	case m.closed:
		problem = "it is closed"
	case !m.up:
		problem = "it is down"
	case m.backend.Ended() != nil:
		return fmt.Errorf("%s master %s: it exited unexpectedly: %w", op, m.name, m.backend.Ended())
	case m.paused && !paused:
		problem = "it is paused"
	case !m.paused && paused:
		problem = "it is not paused"
	default:
		return nil
	}
	return fmt.Errorf("%s master %s: %s", op, m.name, problem)
}

// do runs one operation on a master that is up and not paused.
func (m *Master) do(op string, run func() (string, error)) (proof string, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.state(op, false); err != nil {
		return "", err
	}
	if proof, err = run(); err != nil {
		return "", fmt.Errorf("%s master %s: %w", op, m.name, err)
	}
	return proof, nil
}

// Kill terminates the master as if by kill -9 and waits for it to exit, even if ctx is done first.
// A paused master can be killed.
func (m *Master) Kill(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	// Passing m.paused accepts the master whether or not it is paused.
	if err := m.state("kill", m.paused); err != nil {
		return err
	}
	return m.kill(ctx)
}

// kill terminates the server. m.mu must be held.
func (m *Master) kill(ctx context.Context) error {
	if err := m.backend.Kill(context.WithoutCancel(ctx)); err != nil {
		return fmt.Errorf("kill master %s: %w", m.name, err)
	}
	m.up, m.paused = false, false
	return nil
}

// Restart brings a killed master back up on the same port and waits until it replies to PING. The
// master keeps its wall clock offset and whatever data its Persistence mode preserved. Keys may
// have expired while it was down.
func (m *Master) Restart(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.external || m.closed:
		return m.state("restart", false)
	case m.up && m.backend.Ended() == nil:
		return fmt.Errorf("restart master %s: it is not down", m.name)
	case m.up:
		if err := m.kill(ctx); err != nil { // an exited container still has to be removed
			return err
		}
	}
	return m.restart(ctx)
}

func (m *Master) restart(ctx context.Context) error {
	if err := onSamePort(ctx, m.Addr(), func() error { return m.backend.Start(ctx) }); err != nil {
		return fmt.Errorf("restart master %s: %w", m.name, err)
	}
	m.up = true
	return nil
}

// PowerLoss kills and restarts the master, discarding any data that had not reached disk. With
// AOFEverysec the last second of writes is lost; with AOFAlways nothing is.
func (m *Master) PowerLoss(ctx context.Context) (proof string, err error) {
	return m.do("cut power to", func() (string, error) {
		before, err := m.client.DBSize(ctx).Result()
		if err != nil {
			return "", err
		}
		kept, err := m.backend.LosePower(context.WithoutCancel(ctx))
		if err != nil {
			m.up = m.backend.Ended() == nil // LosePower can fail before or after the kill
			return "", err
		}
		m.up = false
		if err := m.restart(ctx); err != nil {
			return "", err
		}
		after, err := m.client.DBSize(ctx).Result()
		return fmt.Sprintf("%s: it had %d keys and now has %d", kept, before, after), err
	})
}

// Pause suspends the master as if by SIGSTOP: connections stay open but receive no replies. If
// Pause cannot verify this, it resumes the master.
func (m *Master) Pause(ctx context.Context) (proof string, err error) {
	return m.do("pause", func() (string, error) {
		const silence = 50 * time.Millisecond
		m.paused = true
		emulated, err := m.backend.Pause(ctx)
		if err == nil {
			err = ProveSilence(ctx, m.client, silence)
		}
		if err != nil {
			return "", errors.Join(err, m.resume(context.WithoutCancel(ctx)))
		}
		return fmt.Sprintf("%sPING gets no reply within %v", emulated, silence), nil
	})
}

// Resume wakes a paused master as if by SIGCONT and waits until it replies to PING. The master
// processes any requests that arrived while it was paused.
func (m *Master) Resume(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.state("resume", true); err != nil {
		return err
	}
	return m.resume(ctx)
}

func (m *Master) resume(ctx context.Context) error {
	err := m.backend.Resume(ctx)
	if err == nil {
		m.paused = false
		err = AwaitReply(ctx, m.client, m.backend.Ended)
	}
	if err != nil {
		return fmt.Errorf("resume master %s: %w", m.name, err)
	}
	return nil
}

// StepClock steps the master's wall clock by d, which may be negative. Every key with a TTL expires
// correspondingly sooner or later. The step is verified with the Redis TIME command.
func (m *Master) StepClock(ctx context.Context, d time.Duration) (step ClockStep, err error) {
	_, err = m.do("step the clock of", func() (string, error) {
		if m.clockBaseline == nil {
			before, err := readClock(ctx, m.client)
			if err != nil {
				return "", NoEffect("the clock cannot be read before the step: %w", err)
			}
			m.clockBaseline = &before
		}
		step, err = proveStep(ctx, m.client, d, m.backend.StepClock)
		if s, ok := m.backend.(*redisServer); ok && s.group.containers != nil {
			err = s.group.containers.explainStep(step, err)
		}
		return "", err
	})
	return step, err
}

// Evict applies memory pressure under the given maxmemory-policy until the named keys are gone,
// then lifts the pressure. The keys must exist and must not expire during the call. Depending on
// the policy, other keys may be evicted as well.
func (m *Master) Evict(ctx context.Context, policy string, keys ...string) (proof string, err error) {
	return m.do("evict from", func() (string, error) { return m.backend.Evict(ctx, policy, keys) })
}

// Flush deletes all keys with FLUSHALL.
func (m *Master) Flush(ctx context.Context) (proof string, err error) {
	return m.do("flush", func() (string, error) {
		before, err := m.client.DBSize(ctx).Result()
		if err != nil {
			return "", err
		}
		return fmt.Sprintf("it had %d keys and now has 0", before), m.client.FlushAll(ctx).Err()
	})
}

// reset restores the master to a clean state and verifies the result. It fails if the master is
// down or the backend cannot undo a change. On an externally managed master, it only deletes the
// run's keys.
func (m *Master) reset(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.external {
		return m.backend.Reset(ctx)
	}
	if err := m.state("reset", m.paused); err != nil {
		return err
	}
	if m.paused {
		if err := m.resume(ctx); err != nil {
			return err
		}
	}
	if err := errors.Join(m.closeReplicas(), m.backend.Reset(ctx)); err != nil {
		return err
	}
	if keys, err := m.client.DBSize(ctx).Result(); err != nil || keys != 0 {
		return errors.Join(err, NoEffect("%d keys are left", keys))
	}
	return m.proveStepsUndone(ctx)
}

// proveStepsUndone returns an error unless the master's clock is back to the offset it had before
// the first step. It need not agree with the host's clock, since a container may be running in a
// virtual machine.
func (m *Master) proveStepsUndone(ctx context.Context) error {
	before := m.clockBaseline
	if before == nil {
		return nil
	}
	m.clockBaseline = nil
	return awaitClock(ctx, m.client, func(after reading) error {
		if off, uncertainty := after.stepSince(*before); off.Abs() > uncertainty {
			return fmt.Errorf("the clock is off by %v", off)
		}
		return nil
	})
}

// Close terminates the master and removes its data. An externally managed master keeps running and
// loses only the run's keys. Subsequent calls have no effect.
func (m *Master) Close() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return nil
	}
	m.closed = true
	if m.reservation != nil {
		defer m.reservation.Close()
	}
	if err := errors.Join(m.closeReplicas(), m.backend.Close(), m.client.Close()); err != nil {
		return fmt.Errorf("close master %s: %w", m.name, err)
	}
	return nil
}

// HadFault reports whether the master is a redis-server that was ever killed or paused, or whose
// clock was stepped.
func (m *Master) HadFault() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	s, ok := m.backend.(*redisServer)
	return ok && s.HadFault
}

// Log returns what the server has written to its log since it was last started.
func (m *Master) Log() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.backend.Log()
}
