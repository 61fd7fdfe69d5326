package redlock_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// One process acquires a lock, and another one releases it when the work is done. The lease must cover all the work. The first process
// must not use the lock afterwards, because it does not learn of the release.
func ExampleClient_Revoke_releaseInAnotherProcess() {
	ctx := context.Background()
	web := redlocktest.New(exampleT{}) // in a service: redlock.Connect(ctx, urls)
	defer web.Close()
	worker := web.NewClient()
	defer worker.Close()

	l, err := web.Acquire(ctx, "export", redlock.WithTTL(time.Hour))
	if err != nil {
		log.Fatal(err)
	}
	name, token := l.Name(), l.Token() // send both to the worker

	status, err := worker.Status(ctx, name)
	if err != nil {
		log.Fatal(err)
	}
	if len(status.Holders) != 1 || status.Holders[0].Token != token {
		log.Fatal("the lease has ended, or too few masters know its token: ", status)
	}
	status.Holders[0].Finished = true // so Revoke does not wait for the lease
	fmt.Println(worker.Revoke(ctx, status.Holders), web.Held(name))
	// Output: <nil> false
}

// A reader waits until no writer has the lock, and the release wakes it. The lock may be taken again by the time that Do returns.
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

// Status shows who leads, and takes no part in the election. Each term has a larger token.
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
		locks.Lead(ctx, "scheduler", func(context.Context, *redlock.Lock) error { look(); look(); return nil }, redlock.WithOwner(host))
	}
	// Output:
	// web-1 leads
	// web-2 leads
}
