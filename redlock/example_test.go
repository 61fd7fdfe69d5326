package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// exampleT stands in for a *testing.T, which examples do not have.
type exampleT struct{ testing.TB }

func (exampleT) Helper()        {}
func (exampleT) Cleanup(func()) {}

// A process needs only one client. Connect checks the masters and fails if too few are fit for
// locking.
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

// The Errors field lists the masters that did not grant the request, along with their reasons.
func ExampleQuorumError() {
	ctx := context.Background()
	locks := redlocktest.New(exampleT{})
	defer locks.Close()
	locks.Steal("report")

	_, err := locks.TryAcquire(ctx, "report")
	if failed, ok := errors.AsType[*redlock.QuorumError](err); ok {
		fmt.Printf("%d of the %d needed masters granted\n", failed.Won, failed.Need)
		for _, reason := range failed.Errors.WrappedErrors() {
			fmt.Println(reason)
		}
	}
	// Output:
	// 0 of the 3 needed masters granted
	// master 0: is held by redlocktest
	// master 1: is held by redlocktest
	// master 2: is held by redlocktest
	// master 3: is held by redlocktest
	// master 4: is held by redlocktest
}

// Status is intended for operators and dashboards. The lock may have changed hands by the time it
// returns.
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

	err := locks.Do(context.Background(), "lock:invoice:4711", func(ctx context.Context, l *redlock.Lock) error {
		// Stop when ctx is done, and send l.Token() with every read and write.
		fmt.Println("held during the work:", locks.Held("lock:invoice:4711"))
		return nil
	}, redlock.WithMaxWait(5*time.Second)) // keep below any deadline minus the time for the work
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("held afterwards:", locks.Held("lock:invoice:4711"))
	// Output:
	// held during the work: true
	// held afterwards: false
}

// A holder can outlive its lease. The next holder gets a larger token, which lets the resource
// refuse the first holder's requests.
func ExampleClient_Acquire() {
	ctx := context.Background()
	locks := redlocktest.New(exampleT{}) // in a service: redlock.Connect(ctx, urls)
	defer locks.Close()

	first, err := locks.Acquire(ctx, "lock:invoice:4711")
	if err != nil {
		log.Fatal(err)
	}
	defer first.Release(ctx)

	locks.Expire("lock:invoice:4711") // simulate a long pause
	fmt.Println("expired:", errors.Is(context.Cause(first.Context()), redlock.ErrExpired))

	second, err := locks.Acquire(ctx, "lock:invoice:4711")
	if err != nil {
		log.Fatal(err)
	}
	defer second.Release(ctx)
	fmt.Println("larger token:", second.Token() > first.Token())
	// Output:
	// expired: true
	// larger token: true
}

// If the lock is lost, Lead calls the function again. After any other failure, such as a database
// outage, Lead returns and the loop rejoins the election.
func ExampleClient_Lead() {
	ctx := context.Background()
	locks := redlocktest.New(exampleT{}) // in a service: redlock.Connect(ctx, urls)
	defer locks.Close()

	term := 0
	work := func(ctx context.Context, _ *redlock.Lock) error {
		term++
		fmt.Println("elected for term", term)
		switch term {
		case 1:
			locks.Expire("scheduler") // simulate a long pause
			return ctx.Err()
		case 2:
			return errors.New("the database is restarting")
		}
		return nil // the work is done for good
	}
	for {
		err := locks.Lead(ctx, "scheduler", work)
		if err == nil || errors.Is(err, redlock.ErrClosed) || ctx.Err() != nil {
			return
		}
		fmt.Println("leader failed:", err)
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return
		}
	}
	// Output:
	// elected for term 1
	// elected for term 2
	// leader failed: the database is restarting
	// elected for term 3
}

// A transfer locks both accounts. A transfer in the opposite direction takes the locks in the same
// order, so the two cannot deadlock. If the work is one SQL transaction, fence.Table.Do does all of this.
func ExampleClient_AcquireAll() {
	ctx := context.Background()
	locks := redlocktest.New(exampleT{}) // in a service: redlock.Connect(ctx, urls)
	defer locks.Close()

	accounts, err := locks.AcquireAll(ctx, []string{"lock:account:1138", "lock:account:17"},
		redlock.WithMaxWait(time.Second), // keep it short: a waiter holds on to its earlier locks
		redlock.WithAutoExtend(time.Minute))
	if err != nil {
		log.Fatal(err) // neither lock is held
	}
	defer accounts.Release(ctx)

	work, cancel := accounts.Bind(ctx) // canceled when ctx is done or either lock becomes invalid
	defer cancel()

	// Guard each account with the token of its own lock: accounts.Lock("lock:account:17").Token().
	// If the work fails, return errors.Join(err, accounts.Err()) to report an expired lease.
	fmt.Println(locks.Held("lock:account:1138"), locks.Held("lock:account:17"), work.Err())
	// Output: true true <nil>
}

// At most three exports run at once across all machines.
func ExampleWithSlots() {
	ctx := context.Background()
	locks := redlocktest.New(exampleT{}) // in a service: redlock.Connect(ctx, urls)
	defer locks.Close()

	var taken [3]bool
	for range 3 {
		l, err := locks.Acquire(ctx, "export", redlock.WithSlots(3))
		if err != nil {
			log.Fatal(err)
		}
		defer l.Release(ctx)
		taken[l.Slot()] = true // the resource tracks the largest token per slot
	}
	fmt.Println("slots taken:", taken)

	_, err := locks.TryAcquire(ctx, "export", redlock.WithSlots(3))
	fmt.Println("a fourth holder is refused:", errors.Is(err, redlock.ErrHeld))
	// Output:
	// slots taken: [true true true]
	// a fourth holder is refused: true
}

// Many callers can read the catalog at once. A writer, which omits the option, acquires the lock
// only after all readers are gone.
func ExampleWithShared() {
	ctx := context.Background()
	locks := redlocktest.New(exampleT{}) // in a service: redlock.Connect(ctx, urls)
	defer locks.Close()

	var tokens []redlock.Token
	for range 2 {
		l, err := locks.Acquire(ctx, "catalog", redlock.WithShared())
		if err != nil {
			log.Fatal(err)
		}
		defer l.Release(ctx)
		// Once a resource has seen this token, it refuses all earlier writers.
		tokens = append(tokens, l.Token())
	}
	fmt.Println("the readers have one token:", tokens[0] == tokens[1])

	_, err := locks.TryAcquire(ctx, "catalog")
	fmt.Println("a writer is refused:", errors.Is(err, redlock.ErrHeld))
	// Output:
	// the readers have one token: true
	// a writer is refused: true
}

// A reader waits until no writer holds the lock, and is woken by the release. The lock may have
// been taken again by the time Do returns.
func ExampleClient_Do_waitUntilFree() {
	ctx := context.Background()
	locks := redlocktest.New(exampleT{}) // in a service: redlock.Connect(ctx, urls)
	defer locks.Close()
	migration, err := locks.Acquire(ctx, "migration") // usually in another process
	if err != nil {
		log.Fatal(err)
	}
	go func() {
		fmt.Println("migrated")
		migration.Release(ctx)
	}()

	err = locks.Do(ctx, "migration", func(context.Context, *redlock.Lock) error { return nil }, redlock.WithShared())
	fmt.Println("free:", err == nil)
	// Output:
	// migrated
	// free: true
}

// Status reports the current leader without taking part in the election. Each term has a larger
// token than the last.
func ExampleClient_Status_watchTheLeader() {
	ctx := context.Background()
	locks := redlocktest.New(exampleT{}) // in a service: redlock.Connect(ctx, urls)
	defer locks.Close()

	var term redlock.Token
	look := func() { // in a service: once a second
		status, err := locks.Status(ctx, "scheduler", redlock.WithSlots(1))
		if err != nil {
			fmt.Println("the leader is not known:", err)
		} else if slot := status.Slots[0]; slot.Token > term {
			term = slot.Token
			fmt.Println(slot.Holder, "leads")
		}
	}
	for _, host := range []string{"web-1", "web-2"} {
		locks.Lead(ctx, "scheduler", func(context.Context, *redlock.Lock) error {
			look()
			look() // prints nothing, because the term is the same
			return nil
		}, redlock.WithOwner(host))
	}
	// Output:
	// web-1 leads
	// web-2 leads
}

// Each instance of a service makes this call, and one of them runs the job on the first of each month.
func ExampleClient_Cron() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	locks := redlocktest.New(exampleT{}) // in a service: redlock.Connect(ctx, urls)
	defer locks.Close()
	zone, err := time.LoadLocation("America/New_York")
	if err != nil {
		log.Fatal(err)
	}

	err = locks.Cron(ctx, "lock:invoices", "0 6 1 * *", zone, func(_ context.Context, due time.Time) error {
		fmt.Println("invoices for", due.AddDate(0, -1, 0).Month())
		return nil
	}, redlock.WithDrain(5*time.Minute)) // a deploy waits for the run
	log.Print(err)
}

// Every instance of a service makes the same call, and one of them runs the job in each period. For a
// job at 20 minutes past each hour, pass time.Hour and 20*time.Minute.
func ExampleClient_Every() {
	ctx, shutDown := context.WithCancel(context.Background())
	defer shutDown()
	locks := redlocktest.New(exampleT{}) // in a service: redlock.Connect(ctx, urls)
	defer locks.Close()

	err := locks.Every(ctx, "lock:report", time.Second, 0, func(_ context.Context, due time.Time) error {
		fmt.Println("report for a whole second:", due.Nanosecond() == 0)
		shutDown()
		return nil // an error would be logged, and the next period would run as usual
	})
	fmt.Println(err)
	// Output:
	// report for a whole second: true
	// redlock: every "lock:report": context canceled
}
