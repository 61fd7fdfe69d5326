//go:build long

package filter_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"slices"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/filter"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// do sends a command that must succeed, and returns the reply as text.
var do = masterstest.Do

// openFilter starts a master with the key "theirs", and a filter for the lock "ours". client
// connects through the filter, and owner connects directly. After the test, "theirs" must be
// unchanged, and DeleteKeys must remove all other keys.
func openFilter(t *testing.T) (f *filter.Filter, client, owner *redis.Client) {
	t.Helper()
	m := masterstest.Start(t, masters.Config{Kind: masterstest.ProcessOrEmbedded(t), N: 1, Dir: t.TempDir()})[0]
	owner = m.Client()
	do(t, owner, "SET", "theirs", "data")

	ctx := testenv.Bounded(t)
	f, err := filter.Open(ctx, filter.Config{Addr: m.Addr(), Lock: "ours"})
	require.NoError(t, err)
	client, err = masters.NewClient(m.URL(f.Addr()))
	require.NoError(t, err)

	t.Cleanup(func() {
		defer f.Close()
		defer client.Close()
		require.NoError(t, f.DeleteKeys(ctx, client))
		assert.Equal(t, "theirs", do(t, owner, "KEYS", "*"))
		assert.Equal(t, "data", do(t, owner, "GET", "theirs"))
	})
	return f, client, owner
}

// commandRoutes are the ways to send a command: directly, or as the arguments of a script that runs it
// and declares no keys.
var commandRoutes = []struct {
	name   string
	prefix []any
}{
	{name: "directly"},
	{name: "through redis.call", prefix: []any{"EVAL", "return redis.call(unpack(ARGV))", 0}},
	{name: "through Valkey's server.pcall", prefix: []any{"EVAL", "return server.pcall(unpack(ARGV))", 0}},
}

// A filter is a proxy that protects a shared server. It allows only keys and channels whose names
// contain the lock name, which is "ours" in these tests.
func TestFilterRefusesCommandsThatReachBeyondItsLock(t *testing.T) {
	_, client, _ := openFilter(t)

	forbidden := []string{
		// Commands that the filter does not allow at all.
		"CONFIG SET maxmemory-policy volatile-ttl",
		"CONFIG",
		"FLUSHALL",
		"flushdb",
		"SCRIPT FLUSH",
		"CLIENT KILL TYPE normal",
		"REPLICAOF NO ONE",
		"SCAN 0 MATCH ours",
		"KEYS ours",
		"RANDOMKEY",
		"SELECT 1",
		"MOVE ours 1",
		"NEW-COMMAND ours",

		// Another user's keys.
		"GET theirs",
		"SET theirs ours",
		"DEL ours theirs",
		"RENAME ours theirs",
		"MSET ours 1 theirs 2",
		"BLPOP ours theirs 1",
		"EVAL return 1 theirs", // the script "return" declares one key

		// Another user's channels.
		"PUBLISH theirs ours",
		"SUBSCRIBE ours theirs",
		"PSUBSCRIBE *",
	}
	for _, command := range forbidden {
		for _, route := range commandRoutes {
			t.Run(command+"/"+route.name, func(t *testing.T) {
				request := slices.Concat(route.prefix, masterstest.Words(command))

				err := client.Do(t.Context(), request...).Err()

				assert.ErrorContains(t, err, "NOPERM")
			})
		}
	}
}

func TestKeysFindsWhatCommandsAndScriptsHaveWritten(t *testing.T) {
	f, client, _ := openFilter(t)

	for i, route := range commandRoutes {
		t.Run(route.name, func(t *testing.T) {
			name := fmt.Sprint("ours", i) // a name that the filter has not seen yet
			prefixed, renamed, tagged := "lock:"+name, name+":b", "{"+name+"}:a"
			commands := [][]any{
				// These commands leave three keys.
				{"SET", name, "theirs"}, // here "theirs" is only a value
				{"MSET", tagged, "1", prefixed, "2"},
				{"RENAME", name, renamed},
				// These create none.
				{"GET", renamed},
				{"DEL", name + ":c"},
				{"PUBLISH", name + ":free", "x"},
				{"TIME"},
			}
			for _, command := range commands {
				do(t, client, slices.Concat(route.prefix, command)...)
			}

			keys, err := f.Keys(t.Context(), client)

			require.NoError(t, err)
			assert.Equal(t, []string{prefixed, renamed, tagged}, keys)
			require.NoError(t, f.DeleteKeys(t.Context(), client))
		})
	}
}

// The filter prepends its own checks to each script. A script that was loaded directly lacks them,
// and could touch any key.
func TestFilterRunsOnlyScriptsThatItHasGuarded(t *testing.T) {
	_, client, owner := openFilter(t)

	theirs := do(t, owner, "SCRIPT", "LOAD", "return redis.call('DEL', 'theirs')")
	err := client.EvalSha(t.Context(), theirs, nil).Err()
	assert.True(t, redis.HasErrorPrefix(err, "NOSCRIPT"), "the owner's script: got %v, want NOSCRIPT", err)

	// A script loaded through the filter runs under the hash that SCRIPT LOAD returns, and under the hash
	// that a client computes from the original text. It returns its key and its number of arguments.
	const script = "return {KEYS[1], #ARGV}"
	returnedHash := do(t, client, "SCRIPT", "LOAD", script)
	computedHash := redis.NewScript(script).Hash()
	for _, hash := range []string{returnedHash, computedHash} {
		assert.Equal(t, "ours 2", do(t, client, "EVALSHA", hash, 1, "ours", "a", "b"))
		assert.Equal(t, "1", do(t, client, "SCRIPT", "EXISTS", hash))
	}
}

func TestFilterKeepsRepliesInOrderAndClosesAMalformedStream(t *testing.T) {
	f, _, _ := openFilter(t)
	conn, err := net.Dial("tcp", f.Addr())
	require.NoError(t, err)
	defer conn.Close()

	fmt.Fprint(conn,
		"SET ours \"a b\"\r\n",
		"\r\n",                 // gets no reply
		"FLUSHALL\n",           // is forbidden
		"EVAL return 9 ours\n", // declares nine keys, but has only one
		"STRLEN 'ours'\n",
		"*1\r\n$-5\r\n", // breaks the stream with a negative length
		"PING\r\n",
	)

	replies := bufio.NewReader(conn)
	wantReplies := []string{
		`^\+OK`,    // SET
		`^-NOPERM`, // FLUSHALL
		`^-ERR`,    // EVAL
		`^:3`,      // STRLEN of "a b"
	}
	for _, want := range wantReplies {
		got, err := replies.ReadString('\n')
		require.NoError(t, err)
		assert.Regexp(t, want, got)
	}
	rest, _ := io.ReadAll(replies) // the connection may be closed or reset
	assert.Empty(t, string(rest), "replies after the broken command")
}
