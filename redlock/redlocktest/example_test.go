package redlocktest_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// t stands for the argument of a test, which an example does not have.
var t exampleTest

type exampleTest struct{ testing.TB }

func (exampleTest) Helper()        {}
func (exampleTest) Cleanup(func()) {}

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
