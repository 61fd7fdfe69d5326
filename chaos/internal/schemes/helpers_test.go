package schemes

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/internal/transport"
)

const (
	ttl  = 10 * time.Second
	lock = "order:7"
)

// expiry is how long a master keeps a key with that TTL, because a key survives its last millisecond.
const expiry = ttl + time.Millisecond

// masters is a set of in-memory Redis masters that share a clock. They accept both plain Redis
// commands and the operations of this project's script.
type masters struct {
	clock clock.Clock

	// These optional hooks run around each command or operation. An error from before drops the
	// request, and an error from after drops the reply.
	before, after func(master int, command string) error

	mu    sync.Mutex
	fakes []*fake.Master
}

func newMasters(n int, c clock.Clock) *masters {
	m := &masters{clock: c}
	for i := range n {
		m.fakes = append(m.fakes, fake.New(i+1, &m.mu, func() time.Time { return m.clock.Now().Wall }))
	}
	return m
}

// all returns the masters for clients that use this project's script.
func (m *masters) all() (all []transport.Master) {
	for i, master := range m.fakes {
		run := func(r *transport.Request) transport.Reply { return m.run(i, r) }
		all = append(all, &fake.Link{Master: master, Run: run})
	}
	return all
}

// run executes one of the script's operations on a master.
func (m *masters) run(master int, r *transport.Request) (reply transport.Reply) {
	err := m.withHooks(master, r.Op.String(), func() error {
		reply = m.fakes[master].Run(r)
		return reply.Err
	})
	if err != nil {
		return transport.Reply{Err: err}
	}
	return reply
}

// Do executes a plain Redis command on a master.
func (m *masters) Do(ctx context.Context, master int, command ...string) (text string, ok bool, err error) {
	if err := ctx.Err(); err != nil {
		return "", false, err
	}
	err = m.withHooks(master, command[0], func() error {
		text, ok, err = m.fakes[master].Store(lock).Do(m.clock.Now().Wall, command...)
		return err
	})
	return text, ok && err == nil, err
}

// withHooks calls do between the before and after hooks.
func (m *masters) withHooks(master int, command string, do func() error) error {
	if m.before != nil {
		if err := m.before(master, command); err != nil {
			return err
		}
	}
	m.mu.Lock()
	err := do()
	m.mu.Unlock()
	if m.after != nil && err == nil {
		return m.after(master, command)
	}
	return err
}

// value returns the value of the lock's key on a master, or "" if there is no key.
func (m *masters) value(master int) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	value, _, _ := m.fakes[master].Store(lock).Get(lock, m.clock.Now().Wall)
	return value
}

// A setup is a scheme, which is a lock implementation, with its masters. Time passes only when the
// test advances the clock.
type setup struct {
	t       *testing.T
	scheme  chaos.Scheme
	clock   *clock.Virtual
	masters *masters
	clients int // created so far; gives each client its own random seed
}

func newSetup(t *testing.T, scheme chaos.Scheme) *setup {
	t.Helper()
	c := newClock()
	return &setup{t: t, scheme: scheme, clock: c, masters: newMasters(scheme.Masters, c)}
}

func newClock() *clock.Virtual {
	return clock.NewVirtual(time.Date(2016, 2, 8, 12, 0, 0, 0, time.UTC))
}

// newClient returns a client that shares the masters' clock.
func (s *setup) newClient() chaos.Locker { return s.newClientWithClock(s.clock) }

// newClientWithClock returns a client with its own clock. The client is effectively paused while
// that clock stands still.
func (s *setup) newClientWithClock(c clock.Clock) chaos.Locker {
	return s.newClientWithEnv(func(env *chaos.Env) { env.Clock = c })
}

// newPausedClient returns a client whose clock never advances, so that it neither extends its lease
// in the background nor notices that it has expired.
func (s *setup) newPausedClient() chaos.Locker { return s.newClientWithClock(newClock()) }

// newClientWithEnv returns a client whose environment is modified by change.
func (s *setup) newClientWithEnv(change func(*chaos.Env)) chaos.Locker {
	s.clients++
	env := chaos.Env{
		Masters: s.masters.all(),
		Redis:   s.masters,
		Clock:   s.clock,
		Random:  rand.NewChaCha8([32]byte{byte(s.clients)}),
		TTL:     ttl,
	}
	change(&env)

	locker, err := s.scheme.Open(env)
	require.NoError(s.t, err)
	return locker
}

// mustAcquire makes one attempt to acquire the lock, and stops the test if it fails.
func (s *setup) mustAcquire(c chaos.Locker) chaos.Hold {
	s.t.Helper()
	h, err := c.Acquire(s.t.Context(), lock)
	require.NoError(s.t, err)
	return h
}

// assertAcquireFails checks that the client's attempt fails with the given error.
func (s *setup) assertAcquireFails(c chaos.Locker, want error) {
	s.t.Helper()
	_, err := c.Acquire(s.t.Context(), lock)
	assert.ErrorIs(s.t, err, want)
}

// assertReleases releases the lock, and checks that it succeeds. Any goroutine may call it.
func (s *setup) assertReleases(h chaos.Hold) {
	s.t.Helper()
	assert.NoError(s.t, h.Release(s.t.Context()))
}

// occupy gives another client the lock's key on the given masters.
func (s *setup) occupy(masters ...int) {
	for _, master := range masters {
		_, _, err := s.masters.Do(s.t.Context(), master, "SET", lock, "rival")
		require.NoError(s.t, err)
	}
}

// onFirst returns a hook that calls do the first time that the master receives the command.
func onFirst(master int, command string, do func() error) func(int, string) error {
	done := false
	return func(m int, c string) error {
		if m != master || c != command || done {
			return nil
		}
		done = true
		return do()
	}
}

// loseFirstRequest drops the first such command before it reaches the master.
func (m *masters) loseFirstRequest(master int, command string) {
	m.before = onFirst(master, command, func() error { return errLost })
}

// loseFirstReply lets the master execute the first such command, but drops its reply.
func (m *masters) loseFirstReply(master int, command string) {
	m.after = onFirst(master, command, func() error { return errLost })
}

// loseAllRequests makes every master unreachable until heal is called.
func (m *masters) loseAllRequests() (heal func()) {
	m.before = func(int, string) error { return errLost }
	return func() { m.before = nil }
}
