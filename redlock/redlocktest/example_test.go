package redlocktest_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// t stands in for the *testing.T that a real test would receive.
var t exampleTest

type exampleTest struct{ testing.TB }

func (exampleTest) Helper()        {}
func (exampleTest) Cleanup(func()) {}

func (exampleTest) Logf(string, ...any)   { fmt.Println("the test passes") }
func (exampleTest) Errorf(string, ...any) { fmt.Println("the test fails") }

// Both runs guard the write, but only the second also guards the read. Explore finds the lost
// update in the first.
func ExampleExplore() {
	for _, guardRead := range []bool{false, true} {
		var guard fence.Guard
		var stock atomic.Int64
		sell := func(ctx context.Context, p *redlocktest.Process) error {
			return p.Client.Do(ctx, "stock", func(ctx context.Context, l *redlock.Lock) error {
				var n int64
				read := func() error { n = stock.Load(); return nil }
				write := func() error { stock.Store(n - 1); return nil }
				err := p.Step(ctx, "read", func(context.Context) error {
					if guardRead {
						return guard.Do(ctx, l.Token(), read)
					}
					return read()
				})
				if err != nil {
					return err
				}
				return p.Step(ctx, "write", func(context.Context) error { return guard.Do(ctx, l.Token(), write) })
			})
		}
		redlocktest.Explore(t, redlocktest.Scenario{
			A:     sell,
			Reset: func() error { stock.Store(100); return nil },
			State: func() (any, error) { return stock.Load(), nil },
		})
	}
	// Output:
	// the test fails
	// the test passes
}

func ExampleLocks_Expire() {
	locks := redlocktest.New(t)
	err := locks.Do(context.Background(), "report", func(ctx context.Context, _ *redlock.Lock) error {
		locks.Expire("report")
		fmt.Println(ctx.Err())
		return nil
	})
	fmt.Println(errors.Is(err, redlock.ErrExpired))
	// Output:
	// context canceled
	// true
}

func ExampleLocks_Steal() {
	locks := redlocktest.New(t)
	locks.Steal("report")
	_, err := locks.TryAcquire(context.Background(), "report")
	fmt.Println(errors.Is(err, redlock.ErrHeld))
	// Output: true
}

func ExampleLocks_Stop() {
	locks := redlocktest.New(t)
	locks.Stop(0, 1, 2)
	_, err := locks.TryAcquire(context.Background(), "report")
	fmt.Println(errors.Is(err, redlock.ErrNoQuorum))
	// Output: true
}
