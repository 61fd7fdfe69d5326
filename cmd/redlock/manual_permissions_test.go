//go:build long && unix

package main

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

func TestDocumentedUserMayAcquireTheLocksOfAllExamples(t *testing.T) {
	c := startServers(t, 1)
	c.do(unquote(documentedUser))

	for name := range lockNamesInManual(t) {
		t.Run(name, func(t *testing.T) {
			got := execute(envWith(c.urlsAs("locks:PASSWORD")...), "run", "--key", name, longTTL, "true")

			got.assertExit(t, 0)
		})
	}
}

// Each page shows two URLs: one without a password, for use with --password-file, and one with it, for Go.
func TestDocumentedURLsAuthenticateAsTheDocumentedUser(t *testing.T) {
	c := startServers(t, 1)
	c.do(unquote(documentedUser))
	file := fileWith(t, "PASSWORD\n")

	for _, page := range []string{"docs/operate/masters.md", "docs/operate/one-redis.md"} {
		t.Run(page, func(t *testing.T) {
			logins := readPage(t, page).FindAll(`redis://(?:(\S*?)@)?10\.0\.0\.1`)
			require.Equal(t, []string{"locks", "locks:PASSWORD"}, logins,
				"%s needs one URL for --password-file, and one for Go", page)

			withoutPassword := envWith(c.urlsAs("locks")...)
			execute(withoutPassword, "run", "--password-file", file, "--key=report", longTTL, "true").assertExit(t, 0)

			withPassword := envWith(c.urlsAs("locks:PASSWORD")...)
			awaitHealthy(t, withPassword)
		})
	}
}

// A new user has all channels on Redis 6.2, and none on later servers. Every server can imitate both.
func TestDoctorAcceptsTheDocumentedUserForAKeyPrefix(t *testing.T) {
	section := readPage(t, "docs/operate/masters.md").Section("Permissions")
	command := strings.Replace(documentedUser, section.Code("~*"), section.Code("~lock:"), 1)
	c := startServers(t, 3)
	env := envWith(c.urlsAs("locks:PASSWORD")...)
	awaitHealthy(t, c.env())

	for _, channels := range []string{"allchannels", "resetchannels"} {
		t.Run(channels, func(t *testing.T) {
			c.do("CONFIG SET acl-pubsub-default " + channels)
			c.do(unquote(command))

			// The user can acquire only locks with its prefix.
			executeDoctor(env, "--key=lock:1").assertExit(t, exitHealthy, "the masters are fine")
			execute(env, "run", "--key=lock:1", longTTL, "true").assertExit(t, 0)
			execute(env, "run", "--key=invoice", longTTL, "true").assertExit(t, exitNoQuorum)

			// The prefix covers the extra keys of slots and readers.
			executeDoctor(env, "--key=lock:slots", "--slots=2").assertExit(t, exitHealthy, "the masters are fine")
			execute(env, "run", "--key=lock:slots", "--slots=2", longTTL, "true").assertExit(t, 0)
			executeDoctor(env, "--key=lock:readers", "--shared").assertExit(t, exitHealthy, "the masters are fine")
			execute(env, "run", "--key=lock:readers", "--shared", longTTL, "true").assertExit(t, 0)

			// The user can also inspect and cancel a minimum hold.
			execute(env, "run", "--key=lock:job", "--min-hold=1h", longTTL, "true").assertExit(t, 0)
			execute(env, "status", "lock:job").assertExit(t, 0, "minimum hold")
			execute(env, "revoke", "lock:job", "--finished").assertExit(t, 0)
		})
	}
}

// readPage reads a page of the manual by its path from the repository's root.
func readPage(t *testing.T, name string) testenv.Page {
	t.Helper()
	return testenv.ReadPage(t, "../../"+name)
}

// lockNamesInManual returns the lock names that the examples use, in command lines or in Go.
func lockNamesInManual(t *testing.T) map[string]bool {
	t.Helper()
	pages, err := filepath.Glob("../../docs/[go]*/*.md") // guide and operate
	require.NoError(t, err)
	text := readPage(t, "README.md").Text
	for _, page := range pages {
		text += readPage(t, strings.TrimPrefix(page, "../../")).Text
	}

	beforeName := []string{`--key `, `\(ctx, "`, `\(ctx, locks, "`, `\(locks, "`}
	lockName := regexp.MustCompile(`(?:` + strings.Join(beforeName, "|") + `)([a-z][\w:-]*)`)
	names := map[string]bool{}
	for _, match := range lockName.FindAllStringSubmatch(text, -1) {
		names[match[1]] = true
	}

	require.Contains(t, names, "report", "the pattern misses a lock in the README")
	require.Contains(t, names, "lock:item:", "the pattern misses a lock in the README")
	return names
}
