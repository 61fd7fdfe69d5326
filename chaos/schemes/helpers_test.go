package schemes

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

const (
	ttl  = 10 * time.Second
	lock = "order:7"
)

// expiry is how long a master keeps a key with a TTL: through the millisecond in which it ends.
const expiry = ttl + time.Millisecond

// masters are Redis masters in memory, on one clock, for both kinds of commands.
type masters struct {
	clock clock.Clock

	// before and after run around a command, which is a Redis command or the name of an operation. They may be nil.
	// An error of before loses the request, and an error of after loses the reply.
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
		all = append(all, &fake.Link{Master: master, Run: func(r *transport.Request) transport.Reply { return m.run(i, r) }})
	}
	return all
}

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

// value returns what the lock's key holds, or nothing.
func (m *masters) value(master int) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	value, _, _ := m.fakes[master].Store(lock).Get(lock, m.clock.Now().Wall)
	return value
}

// setup has a scheme with its masters. The test advances the time.
type setup struct {
	*testing.T
	scheme  chaos.Scheme
	clock   *clock.Virtual
	masters *masters
	clients int
}

func newSetup(t *testing.T, scheme chaos.Scheme) *setup {
	t.Helper()
	c := newClock()
	return &setup{T: t, scheme: scheme, clock: c, masters: newMasters(scheme.Masters, c)}
}

func newClock() *clock.Virtual {
	return clock.NewVirtual(time.Date(2016, 2, 8, 12, 0, 0, 0, time.UTC))
}

// newClient returns a client with the clock of the masters.
func (s *setup) newClient() chaos.Locker { return s.newClientWithClock(s.clock) }

// newClientWithClock returns a client with its own clock. While the clock does not advance, the client is paused.
func (s *setup) newClientWithClock(c clock.Clock) chaos.Locker {
	return s.newClientWithEnv(func(env *chaos.Env) { env.Clock = c })
}

func (s *setup) newClientWithEnv(change func(*chaos.Env)) chaos.Locker {
	s.clients++
	env := chaos.Env{Masters: s.masters.all(), Redis: s.masters, Clock: s.clock, Random: rand.NewChaCha8([32]byte{byte(s.clients)}), TTL: ttl}
	change(&env)
	locker, err := s.scheme.Open(env)
	testenv.NoError(s, err)
	return locker
}

func (s *setup) mustAcquire(c chaos.Locker) chaos.Hold {
	s.Helper()
	h, err := c.Acquire(s.Context(), lock)
	testenv.NoError(s, err)
	return h
}

func (s *setup) assertReleases(h chaos.Hold) {
	s.Helper()
	if err := h.Release(s.Context()); err != nil {
		s.Error(err)
	}
}

// onFirst returns a hook for one command on one master, the first time it is sent.
func onFirst(master int, command string, do func() error) func(int, string) error {
	done := false
	return func(m int, c string) error {
		if done || m != master || c != command {
			return nil
		}
		done = true
		return do()
	}
}
