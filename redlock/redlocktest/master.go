package redlocktest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
	"github.com/quorumlock/quorumlock/redlock/transport/memory"
)

var errStopped = errors.New("stopped by the test")

// A master replies in the goroutine that sends the request. The callers of its unexported methods hold mu.
type master struct {
	*shared
	index         int
	stopped       bool
	started       time.Time
	stores        map[string]*memory.Store // one per lock, because a store is fast only with few keys
	subscriptions []subscription
}

type subscription struct {
	ctx     context.Context
	channel string
	notify  func(message string)
}

// newMaster returns a master that has been up for longer than any rejoin delay.
func newMaster(s *shared, index int) *master {
	return &master{shared: s, index: index, started: time.Unix(0, 0), stores: map[string]*memory.Store{}}
}

func (m *master) Name() string { return fmt.Sprintf("master %d", m.index) }

func (m *master) Serve(q transport.Queue) {
	memory.Serve(q, func(r *transport.Request) transport.Reply {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.stopped {
			return transport.Reply{Err: errStopped}
		}
		return m.store(r.Name).Run(r, m.now())
	})
}

func (m *master) Subscribe(ctx context.Context, channel string, notify func(string)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.subscriptions = append(m.subscriptions, subscription{ctx, channel, notify})
	m.publish(channel, "")
}

func (m *master) publish(channel, message string) (received bool) {
	m.subscriptions = slices.DeleteFunc(m.subscriptions, func(s subscription) bool { return s.ctx.Err() != nil })
	for _, s := range m.subscriptions {
		if s.channel == channel && !m.stopped {
			s.notify(message)
			received = true
		}
	}
	return received
}

func (m *master) now() time.Time { return m.clock.Now().Wall }

func (m *master) store(name string) *memory.Store {
	if m.stores[name] == nil {
		m.stores[name] = &memory.Store{Publish: m.publish}
	}
	m.stores[name].Started = m.started
	return m.stores[name]
}

func (m *master) stop() { m.stopped = true }

func (m *master) start() {
	if !m.stopped {
		return
	}
	m.stopped, m.started = false, m.now()
	for _, s := range slices.Clone(m.subscriptions) {
		m.publish(s.channel, "")
	}
}

// holder returns the value of a lock's key, or "" if the lock is free or reserved for a waiter.
func (m *master) holder(name string) string {
	if value, _, _ := m.store(name).Get(name, m.now()); !transport.IsReservation(value) {
		return value
	}
	return ""
}

// expire releases the lock in place of its holder, which wakes the next waiter.
func (m *master) expire(name string) {
	if value := m.holder(name); value != "" {
		m.store(name).Run(&transport.Request{Op: transport.OpRelease, Name: name, Value: value, Wake: true}, m.now())
	}
}

func (m *master) nextToken(name string) transport.Token {
	counter, _ := m.store(name).Counter(name, m.now()) // only requests write it, so it is a number
	return max(counter+1, m.now().UnixMicro())
}

// steal replaces the lock's key by one that outlasts the test. Without an expiry, waiters would poll.
func (m *master) steal(name string, token transport.Token) {
	const century = 100 * 365 * 24 * time.Hour
	value := fmt.Sprintf("%040x redlocktest", token)
	m.store(name).Do(m.now(), "DEL", name)
	m.store(name).Run(&transport.Request{Op: transport.OpRepair, Name: name, Value: value, Token: token, TTL: century}, m.now())
}
