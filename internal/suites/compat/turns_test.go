//go:build unix && outside

package compat

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
)

// getsTurns lets clients take the lock without a pause. A client of another version must get it between them, again and again.
func getsTurns(t *testing.T, guest version, busy ...version) {
	const hold, turns, maxPasses = 50 * time.Millisecond, 4, 100
	startMasters(t, masters.NoPersistence)
	var grants atomic.Int64
	var loops sync.WaitGroup
	defer loops.Wait()
	for _, v := range busy {
		c := v.start(t)
		defer c.kill()
		c.mustDo(t, "acquire")
		loops.Go(func() {
			for err := error(nil); err == nil && grants.Add(1) < maxPasses; {
				time.Sleep(hold)
				_, err = c.do("again")
			}
			c.do("release")
		})
	}
	c := guest.start(t, "-retry=1h")
	for range turns {
		before := grants.Load()
		c.mustDo(t, "acquire")
		t.Logf("after %d other grants", grants.Load()-before)
		time.Sleep(hold)
		c.mustDo(t, "release")
		time.Sleep(hold / 2)
	}
	if n := grants.Load(); n >= maxPasses {
		t.Errorf("%s needed %d other grants for %d turns", guest.name, n, turns)
	}
}
