//go:build unix

package main

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// The words of a line of MONITOR. The rules do not come from package filter, because they test it.
const (
	anyWords = `( .*)?`
	runKey   = ` "[^"]*quorumlock-chaos-[0-9a-f]{16}[^"]*"`
)

// harmless matches what a master of another user may carry out. MONITOR shows each command inside a script, too.
var harmless = regexp.MustCompile(`(?i)^(` + strings.Join([]string{
	`"(hello|auth|select|ping|time|info|dbsize|eval|evalsha|script" "load|client" "setinfo)"` + anyWords,
	`"(get|set|setnx|incr|pexpire|pttl|hget|hmget|hset|hincrby)"` + runKey + anyWords,
	`"(del|exists|mget)"(` + runKey + `)+`,
	`"(publish|subscribe)"( "quorumlock::?\w*"|` + runKey + `)` + anyWords,
}, "|") + `)$`)

// signsOfWaiting has the commands that show clients waiting in turn.
var signsOfWaiting = map[string]*regexp.Regexp{
	"subscription": regexp.MustCompile(`^"subscribe" "quorumlock:[0-9a-f]+"`),
	"ticket":       regexp.MustCompile(`^"SET" "\S+:wait" `),
	"message":      regexp.MustCompile(`^"PUBLISH" "quorumlock:[0-9a-f]+"`),
	"reservation":  regexp.MustCompile(`^"SET" \S+ "reserved for `),
}

// owner runs masters, and watches them. The test fails if one carries out a command that is not harmless, or ends with other keys
// or settings than it had.
type owner struct {
	nodes string
	signs sync.Map // of waiting, by name
}

func startOwner(t *testing.T) *owner { return startOwnerOf(t, 5) }

func startOwnerOf(t *testing.T, n int) *owner {
	urls := masterstest.StartExisting(t, n)
	o := &owner{nodes: strings.Join(urls, ",")}
	for _, url := range urls {
		client, err := masters.NewClient(url)
		testenv.NoError(t, err)
		masterstest.Do(t, client, "SET", "quorumlock-chaos", "of the owner")
		masterstest.Do(t, client, "CONFIG", "SET", "maxmemory-policy", "allkeys-lfu")
		before := stateOf(t, client)
		t.Cleanup(func() {
			defer client.Close()
			if after := stateOf(t, client); after != before {
				t.Errorf("a master had\n%s\nand has\n%s", before, after)
			}
		})
		o.monitor(t, client)
	}
	return o
}

// stateOf returns the keys and settings of a master. MONITOR omits CONFIG SET, so the state has the number of its calls.
func stateOf(t *testing.T, client *redis.Client) string {
	ctx := testenv.Bounded(t)
	settings, err := client.ConfigGet(ctx, "*").Result()
	testenv.NoError(t, err)
	changes := client.InfoMap(ctx, "commandstats").Item("Commandstats", "cmdstat_config|set")
	return fmt.Sprintln(masterstest.Do(t, client, "KEYS", "*"), masterstest.Do(t, client, "GET", "quorumlock-chaos"), changes, settings)
}

// monitor checks the commands of one master until the test ends.
func (o *owner) monitor(t *testing.T, client *redis.Client) {
	conn, err := net.Dial("tcp", client.Options().Addr)
	testenv.NoError(t, err)
	fmt.Fprint(conn, masterstest.Encode("AUTH", masterstest.Password), masterstest.Encode("MONITOR"))
	lines := bufio.NewScanner(conn)
	lines.Buffer(nil, 1<<20)
	for range 2 {
		if !lines.Scan() || lines.Text() != "+OK" {
			t.Fatalf("MONITOR: %q, %v", lines.Text(), lines.Err())
		}
	}
	ended := make(chan error, 1)
	go func() { ended <- o.check(lines) }()
	t.Cleanup(func() {
		defer conn.Close()
		masterstest.Do(t, client, "ECHO", "end")
		testenv.NoError(t, <-ended)
	})
}

func (o *owner) check(lines *bufio.Scanner) error {
	for lines.Scan() {
		_, command, _ := strings.Cut(lines.Text(), "] ")
		if command == `"ECHO" "end"` {
			return nil
		}
		if !harmless.MatchString(command) {
			return fmt.Errorf("a master has carried out %s", command)
		}
		for name, sign := range signsOfWaiting {
			if sign.MatchString(command) {
				o.signs.Store(name, true)
			}
		}
	}
	return fmt.Errorf("MONITOR has ended early: %v", lines.Err())
}

// awaitWaiters returns when the masters have seen every sign of waiting.
func (o *owner) awaitWaiters(t *testing.T) {
	for name := range signsOfWaiting {
		testenv.Eventually(t, "a master sees a "+name, func() bool {
			_, seen := o.signs.Load(name)
			return seen
		})
	}
}

// run runs a command on the owner's masters.
func (o *owner) run(t *testing.T, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], append(args, "--nodes", o.nodes, "--yes", "--out", t.TempDir())...)
	cmd.Env = append(os.Environ(), programVar+"=1")
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	if err := cmd.Run(); err != nil {
		t.Fatalf("chaos %v: %v", args, err)
	}
}
