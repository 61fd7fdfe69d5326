//go:build long && unix

package main

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
)

// Tokens are timestamps in microseconds, so a master whose clock is ahead issues a token from the future. The
// manual's remedy is a script that raises the lock's counter to that token.
func TestDocumentedRemedyRecoversFromATokenFromTheFuture(t *testing.T) {
	page := readPage(t, "docs/operate/stuck.md")
	script := page.Find(`--askpass EVAL "(.*)" 1 '.*' LARGER_TOKEN`)
	key := page.Find(`'(\S*)' LARGER_TOKEN`)
	const lockName = "nightly-report" // as in the manual

	for _, n := range []int{1, 5} {
		t.Run(fmt.Sprint(n, " masters"), func(t *testing.T) {
			c := startMasters(t, n)
			path := fileWith(t, "")
			read := func(token redlock.Token) result {
				return execute(withToken(fmt.Sprint(token)), "read", path)
			}

			nextToken := func() redlock.Token {
				l := c.acquire(lockName)
				require.NoError(t, l.Release(t.Context()))
				c.waitUntilFree(lockName)
				return l.Token()
			}

			// Once the file has accepted a token from the future, it refuses every new holder.
			future := time.Now().AddDate(1, 0, 0).UnixMicro()
			read(future).assertExit(t, 0)
			read(nextToken()).assertExit(t, exitStale,
				fmt.Sprint("is below ", future), "clock was ahead", "stuck.md#the-guard-refuses-every-holder")

			// After the remedy, the file accepts a new token and refuses the previous one. If the second application
			// lowered the counters, the same token would be issued again, and the file would not refuse it.
			previous := future
			for range 2 {
				c.evalOnEachMaster(script, key, future)
				token := nextToken()

				read(token).assertExit(t, 0)

				refusal := read(previous)
				refusal.assertExit(t, exitStale)
				assert.NotContains(t, refusal.output(), "clock was ahead", "an ordinary refusal must not blame a clock")
				previous = token
			}
		})
	}
}

// evalOnEachMaster runs a script with one key and one argument. The script need not return a value.
func (c *cluster) evalOnEachMaster(script, key string, arg any) {
	c.t.Helper()
	c.settle()
	for _, master := range c.masters {
		err := master.Client().Eval(c.t.Context(), script, []string{key}, arg).Err()
		if !errors.Is(err, redis.Nil) {
			require.NoError(c.t, err)
		}
	}
}
