package keyspace_test

import (
	"flag"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// These flags are only defaults: the command line is parsed later.
func init() {
	flag.Set("rapid.seed", "1")
	flag.Set("rapid.checks", "5000")
	flag.Set("rapid.nofailfile", "true")
}

// keysOf returns every key that the lock uses besides its name, with the key's contents. It includes
// only the first and the last of the additional slots.
func keysOf(name string) map[string]string {
	keys := map[string]string{
		transport.CounterKey(name):       "counter",
		transport.TokenKey(name):         "holder's token",
		transport.WaitersKey(name):       "wait list",
		transport.LastSharedKey(name):    "readers' token",
		transport.SharedCounterKey(name): "shared counter",
		transport.MarkerKey:              "marker",
	}
	for _, slot := range []int{1, 255} {
		key := transport.SlotKey(name, slot)
		keys[key] = "slot"
		keys[transport.CounterKey(key)] = "counter"
		keys[transport.TokenKey(key)] = "holder's token"
	}
	return keys
}

func isAccepted(name string) bool {
	return name != "" && !keyspace.IsCounter(name) && keyspace.CheckUnreserved(name) == nil
}

// names generates names from braces and from the pieces of the keys' suffixes.
var names = rapid.Map(
	rapid.SliceOfN(rapid.SampledFrom([]string{
		"a", "{", "}", "{a}", "{}", ":fence", ":token", ":shared", ":fence:token", ":fence:shared", ":wait",
		":slot:0", ":slot:1", ":slot:01", ":slot:255", ":slot:256", "quorumlock:marker",
	}), 1, 5),
	func(pieces []string) string { return strings.Join(pieces, "") },
)

func TestNoAcceptedNameIsAKeyOfAnotherLock(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		name := names.Filter(isAccepted).Draw(t, "name")

		for _, key := range slices.Sorted(maps.Keys(keysOf(name))) {
			require.False(t, isAccepted(key), "%q is a key of the lock %q", key, name)
		}
	})
}

// Two locks can share a key, as "a" and "{a}" do, but they must use it for the same purpose.
func TestLocksThatShareAKeyAgreeOnItsContents(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		name := names.Filter(isAccepted).Draw(t, "name")
		keys := keysOf(name)
		relatives := []string{"{" + name + "}", "{" + transport.SlotKey(name, 1) + "}", names.Draw(t, "other")}

		for _, other := range relatives {
			for key, contents := range keysOf(other) {
				if ours, shared := keys[key]; shared && isAccepted(other) {
					require.Equal(t, ours, contents, "the key %q of %q and %q", key, name, other)
				}
			}
		}
	})
}

func TestCheckUnreservedRefusesOnlyKeysOfAnotherLock(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		name := names.Filter(func(name string) bool { return !keyspace.IsCounter(name) }).Draw(t, "name")

		// A key begins with its lock's name, or with a brace and that name.
		isKey := false
		for start := range 2 {
			for end := start + 1; end <= len(name); end++ {
				isKey = isKey || keysOf(name[start:end])[name] != ""
			}
		}

		require.Equal(t, isKey, keyspace.CheckUnreserved(name) != nil, "whether %q is refused", name)
	})
}

func TestCheckUnreservedAcceptsASuffixWithoutAHashTag(t *testing.T) {
	for _, name := range []string{"oauth:fence:token", "oauth:fence:shared", "order:wait", "parking:slot:1"} {
		assert.NoError(t, keyspace.CheckUnreserved(name))
	}
}
