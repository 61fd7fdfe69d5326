//go:build unix

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

func TestDocumentedRemedyRecoversFromATokenFromTheFuture(t *testing.T) {
	page := readPage(t, "docs/operate/stuck.md")
	script := page.Find(`--askpass EVAL "(.*)" 1 '.*' LARGER_TOKEN`)
	key := page.Find(`'(\S*)' LARGER_TOKEN`)
	for _, n := range []int{1, 5} {
		c := startMasters(t, n)
		path := filepath.Join(t.TempDir(), "report")
		testenv.NoError(t, os.WriteFile(path, nil, 0o600))
		read := func(token redlock.Token) result {
			return execute([]string{fmt.Sprint(tokenVar, "=", token)}, "read", path)
		}
		nextToken := func() redlock.Token {
			l := c.acquire("nightly-report")
			testenv.NoError(t, l.Release(t.Context()))
			c.waitUntilFree("nightly-report")
			return l.Token()
		}
		future := time.Now().AddDate(1, 0, 0).UnixMicro()
		read(future).assertExit(t, 0)
		read(nextToken()).assertExit(t, exitStale, fmt.Sprint("is below ", future), "clock was ahead", "stuck.md#the-guard-refuses-every-holder")

		last := future
		for range 2 { // the second time, the counters have moved on
			for _, url := range c.urls("") {
				options, err := redis.ParseURL(url)
				testenv.NoError(t, err)
				master := redis.NewClient(options)
				if err := master.Eval(t.Context(), script, []string{key}, future).Err(); !errors.Is(err, redis.Nil) {
					testenv.NoError(t, err)
				}
				master.Close()
			}
			token := nextToken()
			read(token).assertExit(t, 0)
			refusal := read(last)
			refusal.assertExit(t, exitStale)
			if strings.Contains(refusal.String(), "clock was ahead") {
				t.Errorf("an ordinary refusal blames a clock: %v", refusal)
			}
			last = token
		}
	}
}
