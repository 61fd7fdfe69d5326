//go:build long

package filter_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/filter"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

var (
	must = testenv.NoError
	do   = masterstest.Do
)

// openFilter starts a master with the key "theirs", and a filter for the lock "ours". The test must leave that key alone, and the filter must
// delete all others.
func openFilter(t *testing.T) (f *filter.Filter, client, owner *redis.Client) {
	m := masterstest.Start(t, masters.Config{Kind: masterstest.ProcessOrEmbedded(t), N: 1, Dir: t.TempDir()})[0]
	owner = m.Client()
	do(t, owner, "SET", "theirs", "data")
	ctx := testenv.Bounded(t)
	f, err := filter.Open(ctx, filter.Config{Addr: m.Addr(), Lock: "ours"})
	must(t, err)
	client, err = masters.NewClient(m.URL(f.Addr()))
	must(t, err)
	t.Cleanup(func() {
		defer f.Close()
		defer client.Close()
		must(t, f.DeleteKeys(ctx, client))
		if keys, value := do(t, owner, "KEYS", "*"), do(t, owner, "GET", "theirs"); keys != "theirs" || value != "data" {
			t.Errorf("the master has the keys %q, and the owner's value is %q", keys, value)
		}
	})
	return f, client, owner
}

// eachWay returns a command as it is, and inside scripts.
func eachWay(command string) (all [][]any) {
	for _, way := range [][]any{nil, {"EVAL", "return redis.call(unpack(ARGV))", 0}, {"EVAL", "return server.pcall(unpack(ARGV))", 0}} {
		for word := range strings.FieldsSeq(command) {
			way = append(way, word)
		}
		all = append(all, way)
	}
	return all
}

func TestFilterRefusesCommandsThatReachBeyondItsLock(t *testing.T) {
	_, client, _ := openFilter(t)
	for _, command := range []string{
		"CONFIG SET maxmemory-policy volatile-ttl", "FLUSHALL", "flushdb", "SCRIPT FLUSH", "CLIENT KILL TYPE normal", "REPLICAOF NO ONE",
		"SCAN 0 MATCH ours", "KEYS ours", "RANDOMKEY", "SELECT 1", "MOVE ours 1", "NEW-COMMAND ours", "CONFIG",
		"GET theirs", "SET theirs ours", "DEL ours theirs", "RENAME ours theirs", "MSET ours 1 theirs 2", "BLPOP ours theirs 1",
		"EVAL return 1 theirs", "PUBLISH theirs ours", "SUBSCRIBE ours theirs", "PSUBSCRIBE *",
	} {
		for _, way := range eachWay(command) {
			if err := client.Do(t.Context(), way...).Err(); !strings.Contains(fmt.Sprint(err), "NOPERM") {
				t.Errorf("%v: %v", way, err)
			}
		}
	}
}

func TestKeysFindsWhatCommandsAndScriptsHaveWritten(t *testing.T) {
	f, client, _ := openFilter(t)
	for way := range eachWay("") {
		for _, command := range []string{
			"SET ours theirs", "MSET {ours}:a 1 lock:ours 2", "RENAME ours ours:b", "GET ours:b", "DEL ours:c", "PUBLISH ours:free x", "TIME",
		} {
			do(t, client, eachWay(strings.ReplaceAll(command, "ours", fmt.Sprint("ours", way)))[way]...)
		}
		keys, err := f.Keys(t.Context(), client)
		if want := fmt.Sprintf("[lock:ours%d ours%[1]d:b {ours%[1]d}:a]", way); err != nil || fmt.Sprint(keys) != want {
			t.Errorf("the keys are %v, want %s: %v", keys, want, err)
		}
		must(t, f.DeleteKeys(t.Context(), client))
	}
}

func TestFilterRunsOnlyScriptsThatItHasGuarded(t *testing.T) {
	_, client, owner := openFilter(t)
	theirs := do(t, owner, "SCRIPT", "LOAD", "return redis.call('DEL', 'theirs')")
	if err := client.EvalSha(t.Context(), theirs, nil).Err(); !redis.HasErrorPrefix(err, "NOSCRIPT") {
		t.Errorf("the owner's script: %v", err)
	}
	const script = "return {KEYS[1], #ARGV}"
	for _, hash := range []string{do(t, client, "SCRIPT", "LOAD", script), redis.NewScript(script).Hash()} {
		if got := do(t, client, "EVALSHA", hash, 1, "ours", "a", "b"); got != "ours 2" || do(t, client, "SCRIPT", "EXISTS", hash) != "1" {
			t.Errorf("script %s returns %q, or does not exist", hash, got)
		}
	}
}

func TestFilterKeepsRepliesInOrderAndEndsABrokenStream(t *testing.T) {
	f, _, _ := openFilter(t)
	conn, err := net.Dial("tcp", f.Addr())
	must(t, err)
	defer conn.Close()
	fmt.Fprint(conn, "SET ours \"a b\"\r\n\r\nFLUSHALL\nEVAL return 9 ours\nSTRLEN 'ours'\n*1\r\n$-5\r\nPING\r\n")
	replies := bufio.NewReader(conn)
	for _, want := range []string{"+OK", "-NOPERM", "-ERR", ":3"} {
		if got, err := replies.ReadString('\n'); !strings.HasPrefix(got, want) {
			t.Errorf("received %q, want %s: %v", got, want, err)
		}
	}
	if rest, _ := io.ReadAll(replies); len(rest) > 0 {
		t.Errorf("received %q after a broken command", rest)
	}
}
