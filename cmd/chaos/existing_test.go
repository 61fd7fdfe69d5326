//go:build unix

package main

import (
	"context"
	"errors"
	"io"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestRunWaitsInTurnAndTouchesOnlyItsOwnKeys(t *testing.T) {
	o := startOwner(t)
	o.run(t, "run", "--scenario", "eviction", "--scheme", "redlock", "--guard", "no-guard")
	o.run(t, "run", "--scenario", "oversell", "--scheme", "redlock", "--guard", "reads+writes", "--resource", "redis")
	o.awaitWaiters(t)
}

// The soak is inconclusive if the interrupt comes before a client has outlived its lease.
func TestInterruptedSoakWaitsInTurnAndTouchesOnlyItsOwnKeys(t *testing.T) {
	o := startOwner(t)
	flags := soakFlags{minutes: 60, nodes: o.nodes, yes: true, scheme: "redlock", guard: "reads+writes", clients: 2, seed: 1, out: t.TempDir()}
	ctx, interrupt := context.WithCancel(testenv.Bounded(t))
	ended := make(chan error, 1)
	go func() { ended <- flags.run(ctx, io.Discard) }()
	defer func() {
		interrupt()
		if err := <-ended; err != nil && !errors.Is(err, status(inconclusive)) && !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	}()
	o.awaitWaiters(t)
}

func TestRunPlaysOnThreeExistingMasters(t *testing.T) {
	startOwnerOf(t, 3).run(t, "run", "--scenario", "gc-pause", "--scheme", "redlock", "--guard", "reads+writes")
}
