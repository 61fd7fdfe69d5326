package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// At most three exports run at once, on all machines together.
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
		taken[l.Slot()] = true // the resource keeps the largest token of each slot
	}
	fmt.Println("slots taken:", taken)

	_, err := locks.TryAcquire(ctx, "export", redlock.WithSlots(3))
	fmt.Println("a fourth holder is refused:", errors.Is(err, redlock.ErrHeld))
	// Output:
	// slots taken: [true true true]
	// a fourth holder is refused: true
}

// Many callers read the catalog at once. A caller without the option gets the lock only after all have left.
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
		tokens = append(tokens, l.Token()) // a resource that has seen it refuses all earlier writers
	}
	fmt.Println("the readers have one token:", tokens[0] == tokens[1])

	_, err := locks.TryAcquire(ctx, "catalog")
	fmt.Println("a writer is refused:", errors.Is(err, redlock.ErrHeld))
	// Output:
	// the readers have one token: true
	// a writer is refused: true
}
