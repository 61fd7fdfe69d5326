package redlock_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// startExport takes the lock for up to an hour, which must cover all of the work. Send the token to the worker.
func startExport(ctx context.Context, locks *redlock.Client) (redlock.Token, error) {
	l, err := locks.Acquire(ctx, "export", redlock.WithMinHold(time.Hour))
	if err != nil {
		return 0, err
	}
	// The masters keep the lock for the rest of its hold, and this process no longer counts as its holder.
	return l.Token(), l.Release(ctx)
}

// finishExport frees the lock that was granted with token.
func finishExport(ctx context.Context, locks *redlock.Client, token redlock.Token) error {
	status, err := locks.Status(ctx, "export")
	if err != nil {
		return err
	}
	if len(status.Holders) != 1 || status.Holders[0].Token != token {
		return fmt.Errorf("the hold has ended, or too few masters know its token: %v", status)
	}
	return locks.Revoke(ctx, status.Holders)
}

// One process acquires a lock, and another frees it when the work is done.
func ExampleClient_Revoke_releaseInAnotherProcess() {
	ctx := context.Background()
	web := redlocktest.New(exampleT{}) // in a service: redlock.Connect(ctx, urls)
	defer web.Close()
	worker := web.NewClient()
	defer worker.Close()

	token, err := startExport(ctx, web.Client)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("held during the work:", web.Held("export"))

	if err := finishExport(ctx, worker, token); err != nil {
		log.Fatal(err)
	}
	fmt.Println("held afterward:", web.Held("export"))
	// Output:
	// held during the work: true
	// held afterward: false
}
