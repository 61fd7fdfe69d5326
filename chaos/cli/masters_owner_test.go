//go:build long && unix

package cli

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
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// This file has the fixture for tests that run chaos on a user's existing masters. It watches each master with
// MONITOR, which prints a line such as this for each command:
//
//	+1700000000.000000 [0 127.0.0.1:50000] "GET" "key"

// These patterns match arguments in MONITOR's output. They do not come from package filter, because they test it.
const (
	anyWords = `( .*)?`
	runKey   = ` "[^"]*quorumlock-chaos-[0-9a-f]{16}[^"]*"` // a key that belongs to a run of chaos
)

// These patterns match whole commands.
const (
	setupOrScript = `"(hello|auth|select|ping|time|info|dbsize|eval|evalsha|script" "load|client" "setinfo)"` + anyWords

	commandOnRunKey     = `"(get|set|setnx|incr|pexpire|pttl|hget|hmget|hset|hincrby)"` + runKey + anyWords
	commandOnRunKeys    = `"(del|exists|mget)"(` + runKey + `)+`
	commandOnOwnChannel = `"(publish|subscribe)"( "quorumlock::?\w*"|` + runKey + `)` + anyWords
)

// harmless matches the commands that chaos may run on another user's master. Any script is allowed, because
// MONITOR also shows the commands inside it.
var harmless = regexp.MustCompile(fmt.Sprintf(`(?i)^(%s|%s|%s|%s)$`,
	setupOrScript, commandOnRunKey, commandOnRunKeys, commandOnOwnChannel))

// queueCommands matches the commands that clients send while they queue for a lock.
var queueCommands = map[string]*regexp.Regexp{
	"subscription": regexp.MustCompile(`^"subscribe" "quorumlock:[0-9a-f]+"`),
	"ticket":       regexp.MustCompile(`^"SET" "\S+:wait" `),
	"message":      regexp.MustCompile(`^"PUBLISH" "quorumlock:[0-9a-f]+"`),
	"reservation":  regexp.MustCompile(`^"SET" \S+ "reserved for `),
}

// An owner stands for a user who lends masters to chaos. It fails the test if a master runs a command that is not
// harmless, or if a master's keys or settings have changed when the test ends.
type owner struct {
	nodes string   // the value for --nodes
	seen  sync.Map // the names in queueCommands that a master has seen
}

// startOwner starts and watches five masters.
func startOwner(t *testing.T) *owner { return startOwnerOf(t, 5) }

// startOwnerOf starts and watches n masters. Each has a key and a setting that chaos could mistake for its own.
func startOwnerOf(t *testing.T, n int) *owner {
	t.Helper()
	urls := masterstest.StartExisting(t, n)
	o := &owner{nodes: strings.Join(urls, ",")}
	for _, url := range urls {
		client, err := masters.NewClient(url)
		require.NoError(t, err)
		masterstest.Do(t, client, "SET", "quorumlock-chaos", "of the owner")
		masterstest.Do(t, client, "CONFIG", "SET", "maxmemory-policy", "allkeys-lfu")

		before := stateOf(t, client)
		t.Cleanup(func() {
			defer client.Close()
			assert.Equal(t, before, stateOf(t, client), "keys and settings of a master")
		})
		o.monitor(t, client)
	}
	return o
}

// stateOf returns the keys and settings of a master. MONITOR omits CONFIG SET, so the state has the number of its
// calls.
func stateOf(t *testing.T, client *redis.Client) string {
	t.Helper()
	ctx := testenv.Bounded(t)
	settings, err := client.ConfigGet(ctx, "*").Result()
	require.NoError(t, err)
	changes := client.InfoMap(ctx, "commandstats").Item("Commandstats", "cmdstat_config|set")
	keys := masterstest.Do(t, client, "KEYS", "*")
	value := masterstest.Do(t, client, "GET", "quorumlock-chaos")
	return fmt.Sprintln(keys, value, changes, settings)
}

// monitor checks the commands of one master until the test ends.
func (o *owner) monitor(t *testing.T, client *redis.Client) {
	conn, err := net.Dial("tcp", client.Options().Addr)
	require.NoError(t, err)
	fmt.Fprint(conn, masterstest.Encode("AUTH", masterstest.Password), masterstest.Encode("MONITOR"))
	lines := bufio.NewScanner(conn)
	lines.Buffer(nil, 1<<20) // an EVAL line contains the whole script
	for _, command := range []string{"AUTH", "MONITOR"} {
		lines.Scan()
		require.NoError(t, lines.Err())
		require.Equal(t, "+OK", lines.Text(), "reply to %s", command)
	}

	ended := make(chan error, 1)
	go func() { ended <- o.checkCommands(lines) }()
	t.Cleanup(func() {
		defer conn.Close()
		// MONITOR keeps the order of commands, so all earlier ones have been checked when this marker arrives.
		masterstest.Do(t, client, "ECHO", "end")
		require.NoError(t, <-ended)
	})
}

// checkCommands reads MONITOR's output up to ECHO end, and records which queueCommands it contains. It returns an
// error for the first command that is not harmless.
func (o *owner) checkCommands(lines *bufio.Scanner) error {
	for lines.Scan() {
		_, command, _ := strings.Cut(lines.Text(), "] ")
		if command == `"ECHO" "end"` {
			return nil
		}
		if !harmless.MatchString(command) {
			return fmt.Errorf("a master ran the forbidden command %s", command)
		}
		for name, pattern := range queueCommands {
			if pattern.MatchString(command) {
				o.seen.Store(name, true)
			}
		}
	}
	return fmt.Errorf("MONITOR has ended early: %v", lines.Err())
}

// awaitWaiters returns when the masters have seen each of the queueCommands.
func (o *owner) awaitWaiters(t *testing.T) {
	t.Helper()
	for name := range queueCommands {
		testenv.Eventually(t, "a master sees a "+name, func() bool {
			_, seen := o.seen.Load(name)
			return seen
		})
	}
}

// run runs chaos, which must succeed, on the owner's masters.
func (o *owner) run(t *testing.T, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0],
		append(args, "--nodes", o.nodes, "--yes", "--out", t.TempDir())...)
	cmd.Env = append(os.Environ(), programVar+"=1")
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	require.NoError(t, cmd.Run(), "chaos %v", args)
}
