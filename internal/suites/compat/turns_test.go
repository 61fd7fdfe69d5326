//go:build unix && outside

package compat

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
)

// testNoStarvation starts a client of each busy version, which releases and reacquires the lock without
// a pause. A waiter of another version must still get its turns.
func testNoStarvation(t *testing.T, waiter version, busy ...version) {
	const (
		workTime        = 50 * time.Millisecond
		turns           = 4   // how often the waiter needs the lock
		maxGrants int64 = 100 // the busy clients stop after this many, so that a starved waiter finishes
	)
	startMasters(t, masters.NoPersistence)

	var grants atomic.Int64
	var loops sync.WaitGroup
	defer loops.Wait()
	for _, v := range busy {
		c := v.start(t)
		defer c.kill()
		c.mustDo(t, "acquire")
		loops.Go(func() {
			defer c.do("release")
			for grants.Add(1) < maxGrants {
				time.Sleep(workTime)
				if _, err := c.do("again"); err != nil { // release and reacquire
					return
				}
			}
		})
	}

	// The waiter retries only once an hour, so it cannot get the lock by polling.
	c := waiter.start(t, "-retry=1h")
	for range turns {
		before := grants.Load()
		c.mustDo(t, "acquire")
		t.Logf("after %d other grants", grants.Load()-before)
		time.Sleep(workTime)
		c.mustDo(t, "release")
		time.Sleep(workTime / 2)
	}

	// A starved waiter would have finished only after the busy clients had stopped at maxGrants.
	assert.Less(t, grants.Load(), maxGrants, "grants to other clients while %s took %d turns", waiter.name, turns)
}
