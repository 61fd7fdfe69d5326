package redlocktest_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

var kinds = map[string]redlock.Option{"slots": redlock.WithSlots(3), "shared": redlock.WithShared()}

func requireHolders(t *testing.T, locks *redlocktest.Locks, want int) {
	t.Helper()
	if got := locks.Holders("a"); got != want || locks.Held("a") != (want > 0) {
		t.Fatalf("got %d holders (held: %v), want %d", got, locks.Held("a"), want)
	}
}

func TestExpireAndStealEndTheLeasesOfAllHolders(t *testing.T) {
	for name, kind := range kinds {
		t.Run(name, func(t *testing.T) {
			inRealAndVirtualTime(t, func(t *testing.T, locks *redlocktest.Locks) {
				fill := func() (all []*redlock.Lock) {
					for _, c := range []*redlock.Client{locks.Client, locks.Client, locks.NewClient()} {
						all = append(all, try(t, c, "a", nil, kind))
						requireHolders(t, locks, len(all))
					}
					return all
				}
				all := fill()
				locks.Expire("a")
				requireHolders(t, locks, 0)
				for _, l := range all {
					is(t, context.Cause(l.Context()), redlock.ErrExpired)
				}
				all = fill()
				token := locks.Steal("a")
				for _, l := range all {
					is(t, context.Cause(l.Context()), redlock.ErrLost)
					if token <= l.Token() {
						t.Errorf("token %d after %d", token, l.Token())
					}
				}
				try(t, locks.Client, "a", redlock.ErrHeld, kind)
				locks.Expire("a")
				locks.Stop(0, 1, 2)
				try(t, locks.Client, "a", redlock.ErrNoQuorum, kind)
				locks.Start(0)
				fill()
			})
		})
	}
}

func TestExpireAdmitsSeveralWaitersToAStolenLock(t *testing.T) {
	for name, kind := range kinds {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks := redlocktest.New(t)
				locks.Steal("a") // the masters do not know the number of slots yet
				granted := make(chan error, 3)
				for range cap(granted) {
					client := locks.NewClient()
					go func() {
						_, err := client.Acquire(t.Context(), "a", kind)
						granted <- err
					}()
				}
				time.Sleep(time.Second)
				if len(granted) > 0 {
					t.Fatal("a waiter has returned:", <-granted)
				}
				locks.Expire("a")
				synctest.Wait()
				requireHolders(t, locks, 3)
			})
		})
	}
}
