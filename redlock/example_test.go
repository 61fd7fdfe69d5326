package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// exampleT stands for the argument of a test, which an example does not have.
type exampleT struct{ testing.TB }

func (exampleT) Helper()        {}
func (exampleT) Cleanup(func()) {}

// A process needs one client. Connect checks the masters, and fails if too few of them are fit for locks.
func ExampleConnect() {
	urls := []string{"redis://redis-1", "redis://redis-2", "redis://redis-3", "redis://redis-4", "redis://redis-5"}
	locks, err := redlock.Connect(context.Background(), urls, redlock.WithTTL(30*time.Second))
	if err != nil {
		log.Fatal(err)
	}
	defer locks.Close()
}

// TryAcquire does not wait for the holder.
func ExampleClient_TryAcquire() {
	ctx := context.Background()
	locks := redlocktest.New(exampleT{}) // in a service: redlock.Connect(ctx, urls)
	defer locks.Close()

	for range 2 {
		switch l, err := locks.TryAcquire(ctx, "report"); {
		case errors.Is(err, redlock.ErrHeld):
			fmt.Println("skipped")
		case err != nil:
			log.Fatal(err)
		default:
			defer l.Release(ctx)
			fmt.Println("started")
		}
	}
	// Output:
	// started
	// skipped
}

// Status is for operators and dashboards. The lock may have another holder by the time it returns.
func ExampleClient_Status() {
	ctx := context.Background()
	locks := redlocktest.New(exampleT{}) // in a service: redlock.Connect(ctx, urls)
	defer locks.Close()

	l, err := locks.Acquire(ctx, "report", redlock.WithOwner("web-3"))
	if err != nil {
		log.Fatal(err)
	}
	defer l.Release(ctx)

	status, err := locks.Status(ctx, "report")
	if err != nil {
		log.Fatal(err)
	}
	for _, holder := range status.Holders {
		fmt.Println(holder.Owner, holder.Token == l.Token())
	}
	// Output: web-3 true
}

// Do waits for the lock, calls the function, and releases the lock.
func ExampleClient_Do() {
	locks := redlocktest.New(exampleT{}) // in a service: redlock.Connect(ctx, urls)
	defer locks.Close()

	err := locks.Do(context.Background(), "invoice:4711", func(ctx context.Context, l *redlock.Lock) error {
		// Stop when ctx ends, and send l.Token() with each read and write.
		fmt.Println("held during the work:", locks.Held("invoice:4711"))
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("held afterwards:", locks.Held("invoice:4711"))
	// Output:
	// held during the work: true
	// held afterwards: false
}

// A holder can outlive its lease. The next holder has a larger token, so the resource can refuse the first one.
func ExampleClient_Acquire() {
	ctx := context.Background()
	locks := redlocktest.New(exampleT{}) // in a service: redlock.Connect(ctx, urls)
	defer locks.Close()

	first, err := locks.Acquire(ctx, "invoice:4711")
	if err != nil {
		log.Fatal(err)
	}
	defer first.Release(ctx)

	locks.Expire("invoice:4711") // as after a long pause
	fmt.Println("expired:", errors.Is(context.Cause(first.Context()), redlock.ErrExpired))

	second, err := locks.Acquire(ctx, "invoice:4711")
	if err != nil {
		log.Fatal(err)
	}
	defer second.Release(ctx)
	fmt.Println("larger token:", second.Token() > first.Token())
	// Output:
	// expired: true
	// larger token: true
}

// A leader that has lost the lock stops its work. Lead calls the function again when it has the lock back.
func ExampleClient_Lead() {
	locks := redlocktest.New(exampleT{}) // in a service: redlock.Connect(ctx, urls)
	defer locks.Close()

	jobs := []string{"backup", "report"}
	err := locks.Lead(context.Background(), "scheduler", func(ctx context.Context, _ *redlock.Lock) error {
		fmt.Println("elected")
		for ; len(jobs) > 0 && ctx.Err() == nil; jobs = jobs[1:] {
			fmt.Println("running", jobs[0])
			if jobs[0] == "backup" {
				locks.Expire("scheduler") // as after a long pause
			}
		}
		return ctx.Err()
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output:
	// elected
	// running backup
	// elected
	// running report
}

// A transfer locks both accounts. Another one that goes the other way waits for the same lock first.
func ExampleClient_AcquireAll() {
	ctx := context.Background()
	locks := redlocktest.New(exampleT{}) // in a service: redlock.Connect(ctx, urls)
	defer locks.Close()

	accounts, err := locks.AcquireAll(ctx, []string{"account:1138", "account:17"}, redlock.WithAutoExtend(time.Minute))
	if err != nil {
		log.Fatal(err) // none of them is held
	}
	defer accounts.Release(ctx)

	// Work under accounts.Context(). Guard each account with the token of its own lock: accounts.Lock("account:17").Token().
	fmt.Println(locks.Held("account:1138"), locks.Held("account:17"))
	// Output: true true
}
