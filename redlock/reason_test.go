package redlock_test

import (
	"errors"
	"sync"
	"testing"

	"github.com/quorumlock/quorumlock/redlock"
)

func TestAcquireReportsAnOutageOnlyForLocksOnTheDeadShard(t *testing.T) {
	c := startMasters(t, 2)
	take(t, newClient(t, c.twoShards(c.masters[0].Addr)), onSecondShard)
	client := newClient(t, c.twoShards(c.masters[0].Addr))
	cycle(t, client, onFirstShard)
	c.kill(0)

	for _, test := range []struct {
		name      string
		want, not error
	}{
		{onFirstShard, redlock.ErrNoQuorum, redlock.ErrHeld},
		{onSecondShard, redlock.ErrHeld, redlock.ErrNoQuorum},
	} {
		var callers sync.WaitGroup
		for range 8 {
			callers.Go(func() {
				_, err := client.Acquire(bounded(t), test.name, redlock.WithMaxWait(0))
				if !errors.Is(err, test.want) || errors.Is(err, test.not) {
					t.Errorf("got %v, want only %q", err, test.want)
				}
			})
		}
		callers.Wait()
	}
}
