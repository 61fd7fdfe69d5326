// Package redsync has the part of redsync's API that redsync's own tests use, over this project's client.
// TestClientPassesTheRedsyncTestSuite adds those tests.
package redsync

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	upstream "github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	goredislib "github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/redlock"
)

type (
	ErrTaken     = upstream.ErrTaken
	ErrNodeTaken = upstream.ErrNodeTaken
)

var clients []goredislib.UniversalClient

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "redsync-")
	if err != nil {
		panic(err)
	}
	all, err := masters.Start(context.Background(), masters.Config{Kind: masters.Process, N: 8, Dir: dir})
	if err != nil {
		panic(err)
	}
	for _, master := range all {
		clients = append(clients, goredislib.NewClient(&goredislib.Options{Addr: master.Addr()}))
	}
	status := m.Run()
	for _, master := range all {
		err = errors.Join(err, master.Close())
	}
	if err := errors.Join(err, os.RemoveAll(dir)); err != nil {
		panic(err)
	}
	os.Exit(status)
}

type testCase struct {
	poolCount int
	pools     []redis.Pool
}

func makeCases(n int) map[string]*testCase {
	c := &testCase{poolCount: n}
	for _, client := range clients[:n] {
		c.pools = append(c.pools, goredis.NewPool(client))
	}
	return map[string]*testCase{"quorumlock": c}
}

type Mutex struct {
	name                       string
	expiry                     time.Duration
	tries, quorum              int
	delayFunc                  func(int) time.Duration
	genValueFunc               func() (string, error)
	driftFactor, timeoutFactor float64
	setNXOnExtend              bool
	pools                      []redis.Pool
	value                      string
	lock                       *redlock.Lock
	replies                    sync.WaitGroup // the tests look at every master, and the client returns after a quorum
}

type Redsync struct{ pools []redis.Pool }

type Option func(*Mutex)

func New(pools ...redis.Pool) *Redsync       { return &Redsync{pools} }
func WithExpiry(expiry time.Duration) Option { return func(m *Mutex) { m.expiry = expiry } }
func WithValue(value string) Option          { return func(m *Mutex) { m.value = value } }
func genValue() (string, error)              { return "", nil }

func (r *Redsync) NewMutex(name string, opts ...Option) *Mutex {
	m := &Mutex{name: name, expiry: 8 * time.Second, tries: 32, quorum: len(r.pools)/2 + 1, pools: r.pools}
	for _, opt := range opts {
		opt(m)
	}
	return m
}

func (m *Mutex) Value() string        { return m.value }
func (m *Mutex) Valid() (bool, error) { return m.lock.Err() == nil, m.lock.Err() }
func (m *Mutex) Lock() error {
	return m.acquire(context.Background(), time.Duration(m.tries-1)*50*time.Millisecond)
}
func (m *Mutex) TryLock() error                           { return m.acquire(context.Background(), 0) }
func (m *Mutex) TryLockContext(ctx context.Context) error { return m.acquire(ctx, 0) }

func (m *Mutex) acquire(ctx context.Context, wait time.Duration) error {
	defer m.replies.Wait()
	client, err := redlock.New(clients[:len(m.pools)], redlock.WithTrace(&redlock.Trace{
		RoundStarted:   func(redlock.Op, string) { m.replies.Add(len(m.pools)) },
		MasterAnswered: func(redlock.Op, string, int, time.Duration, error) { m.replies.Done() },
	}))
	if err != nil {
		return err
	}
	m.lock, err = client.Acquire(ctx, m.name, redlock.WithTTL(m.expiry), redlock.WithMaxWait(wait))
	if errors.Is(err, redlock.ErrHeld) {
		return &ErrTaken{}
	} else if err != nil {
		return err
	}
	votes := map[string]int{}
	for _, c := range clients[:len(m.pools)] {
		value := c.Get(ctx, m.name).Val()
		if votes[value]++; votes[value] >= m.quorum {
			m.value = value
		}
	}
	return nil
}

func (m *Mutex) Extend() (bool, error) {
	err := m.lock.Extend(context.Background())
	m.replies.Wait()
	return err == nil, err
}

func (m *Mutex) Unlock() (bool, error) {
	if m.lock == nil {
		return false, fmt.Errorf("%s: another process has the lock", m.name)
	}
	err := m.lock.Release(context.Background())
	m.replies.Wait()
	return err == nil, err
}
