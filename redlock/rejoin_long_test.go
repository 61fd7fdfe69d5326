//go:build long

package redlock_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/redlock"
)

// While each master is down, the quorum needs the one that has restarted before it. A busy machine
// only lengthens the pause. Masters that fail are retried by Acquire, but none may lack its vote.
func TestRollingRestartOfServersRefusesNoLock(t *testing.T) {
	const ttl = 2 * time.Second
	c := startServers(t, 3)
	opts := []redlock.Option{redlock.WithTTL(ttl), redlock.WithMasterTimeout(ttl / 2), redlock.WithTrace(&redlock.Trace{
		Refused: func(_ string, err error) { assert.NotErrorAs(t, err, new(*redlock.RejoinError)) },
	})}
	running := c.connect(opts...)

	for master := range c.masters {
		c.kill(master)
		mustAcquire(t, running, fmt.Sprint("down ", master))
		mustAcquire(t, c.client(opts...), fmt.Sprint("new client ", master))
		c.restart(master)
		pause := time.After(ttl + 3*time.Second)
		mustAcquire(t, c.client(opts...), fmt.Sprint("up ", master))
		<-pause
	}
}
