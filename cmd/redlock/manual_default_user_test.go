//go:build long && unix

package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// These tests restart a master that has the manual's redis.conf and a line for the default user. Many versions replay
// the append-only file with that user's permissions, and drop the writes that it may not make.

// replaysAsDefaultUser has the behavior of each version on which it was measured.
var replaysAsDefaultUser = map[string]bool{
	"redis 7.0.15": true,
	"redis 8.0.2":  true,
	"redis 8.6.3":  false,
	"valkey 8.1.1": true,
	"valkey 9.1.2": false,
}

func TestRestartKeepsALockWithTheDocumentedDefaultUser(t *testing.T) {
	t.Parallel()
	section := readPage(t, "docs/operate/users.md").Section("The default user")
	lines := map[string]string{
		"on":  readPage(t, "docs/operate/masters.md").Section("Settings").Find(`    (user default .*)`),
		"off": section.Code("user default off"),
	}
	for state, line := range lines {
		inEachUserFile(t, state, func(t *testing.T, m *masterWithUsers) {
			m.startWith(line)
			m.holdLock()

			m.restart()

			m.assertKeptLock(true)
			m.assertHidesAdminPassword()

			// The same holds once the server has written the file itself.
			m.saveUsers()
			m.restart()

			m.assertKeptLock(true)
			m.assertHidesAdminPassword()
		})
	}
}

func TestRestartLosesALockIfTheDefaultUserLacksPermissions(t *testing.T) {
	t.Parallel()
	lines := map[string]string{
		"only a password": "user default on >ADMIN_PASSWORD",
		"disabled":        "user default off",
		"other keys":      "user default on >ADMIN_PASSWORD ~cache:* &* +@all",
	}
	for name, line := range lines {
		inEachUserFile(t, name, func(t *testing.T, m *masterWithUsers) {
			m.startWith(line)
			loses, measured := replaysAsDefaultUser[m.version()]
			if !measured {
				testenv.Impossible(t, "replaysAsDefaultUser has no entry for "+m.version())
			}
			m.holdLock()

			m.restart()

			m.assertKeptLock(!loses)
		})
	}
}

// The lock is granted before the steps, and the server saves its users after them, as in a Sentinel failover.
func TestRestartKeepsALockAfterTheStepsForARunningServer(t *testing.T) {
	t.Parallel()
	const disabled = "user default off"
	steps := readPage(t, "docs/operate/users.md").Section("The default user")

	inEachUserFile(t, "edit only", func(t *testing.T, m *masterWithUsers) {
		m.startWith(disabled)
		m.holdLock()

		m.writeUsers(disabled + " " + steps.Code("~*"))
		m.restart()

		m.assertKeptLock(true)
	})
	inEachUserFile(t, "command and edit", func(t *testing.T, m *masterWithUsers) {
		m.startWith(disabled)
		m.holdLock()

		m.do(steps.Code("ACL SETUSER default ~"))
		m.writeUsers(disabled + " " + steps.Code("~*"))
		m.saveUsers()
		m.restart()

		m.assertKeptLock(true)
	})
}

// Without a password in both places, the steps would give all permissions to anyone who can connect.
func TestStepsForARunningServerKeepAnonymousClientsOut(t *testing.T) {
	t.Parallel()
	const withoutPassword = "user default on nopass +ping"
	steps := readPage(t, "docs/operate/users.md").Section("The default user")

	inEachUserFile(t, "nopass", func(t *testing.T, m *masterWithUsers) {
		m.startWith(withoutPassword)
		readSetting := func() error {
			anonymous := redis.NewClient(&redis.Options{Addr: m.addr, ReadTimeout: noTimeout})
			defer anonymous.Close()
			return anonymous.ConfigGet(bounded(t), "dir").Err()
		}

		m.do(steps.Code("ACL SETUSER default >"))
		m.do(steps.Code("ACL SETUSER default ~"))
		m.writeUsers(strings.Replace(withoutPassword, "nopass", steps.Code(">"), 1) + " " + steps.Code("~*"))

		assert.ErrorContains(t, readSetting(), "NOAUTH", "before the restart")

		m.restart()

		assert.ErrorContains(t, readSetting(), "NOAUTH", "after the restart")
	})
}

// adminUser is the line for an administrator that does not depend on the default user.
const adminUser = "user admin on >secret ~* &* +@all\n"

// useAdminUser makes do send its commands as adminUser.
func (s *documentedServer) useAdminUser() {
	s.admin = redis.NewClient(&redis.Options{Addr: s.addr, Username: "admin", Password: "secret", ReadTimeout: noTimeout})
	s.t.Cleanup(func() { s.admin.Close() })
}

// A masterWithUsers has the users default, locks and admin, either in its redis.conf or in an aclfile.
type masterWithUsers struct {
	*documentedServer
	hasACLFile bool
	counter    string // the lock's counter before the restart
}

// inEachUserFile runs a subtest for each of the two files that can define users.
func inEachUserFile(t *testing.T, name string, test func(*testing.T, *masterWithUsers)) {
	for _, file := range []string{"redis.conf", "aclfile"} {
		t.Run(name+" in "+file, func(t *testing.T) {
			s := newDocumentedServer(t)
			s.useAdminUser()
			test(t, &masterWithUsers{documentedServer: s, hasACLFile: file == "aclfile"})
		})
	}
}

func (m *masterWithUsers) startWith(defaultUser string) {
	m.t.Helper()
	m.writeUsers(defaultUser)
	m.startFromFiles()
}

// writeUsers writes the server's files, with this line for the default user.
func (m *masterWithUsers) writeUsers(defaultUser string) {
	m.t.Helper()
	config := regexp.MustCompile(`user default .*\n`).ReplaceAllString(configInPage(m.t, "masters.md", "bind"), "")
	locksUser := regexp.MustCompile(`user locks .*\n`).FindString(config)
	users := locksUser + defaultUser + "\n" + adminUser
	if m.hasACLFile {
		file := filepath.Join(m.folder, "users.acl")
		require.NoError(m.t, os.WriteFile(file, []byte(users), 0o600))
		users = `aclfile "` + file + "\"\n"
	}
	require.NoError(m.t, os.WriteFile(m.configFile(), []byte(strings.Replace(config, locksUser, users, 1)), 0o600))
}

// saveUsers makes the server overwrite its file with the users that it has in memory.
func (m *masterWithUsers) saveUsers() {
	m.t.Helper()
	if m.hasACLFile {
		m.do("ACL SAVE")
	} else {
		m.do("CONFIG REWRITE")
	}
}

// version returns a key of replaysAsDefaultUser. Valkey also reports a redis_version, but before its own.
func (m *masterWithUsers) version() string {
	m.t.Helper()
	fields := testenv.NewPage(m.t, "INFO", m.do("INFO server")).FindAll(`(?:redis|valkey)_version:\S+`)
	return strings.Replace(fields[len(fields)-1], "_version:", " ", 1)
}

// runJob runs a job whose minimum hold keeps the lock for the rest of the test. It reports whether the job ran.
func (m *masterWithUsers) runJob() bool {
	m.t.Helper()
	env := envWith("redis://locks:PASSWORD@" + m.addr)
	got := execute(env, "run", "--key=report", longTTL, "--min-hold=1h", "--skip-if-held", "echo", "ran")
	got.assertExit(m.t, 0)
	return got.stdout == "ran\n"
}

func (m *masterWithUsers) holdLock() {
	m.t.Helper()
	require.True(m.t, m.runJob(), "the first job ran")
	m.counter = m.do("GET {report}:fence")
}

func (m *masterWithUsers) assertKeptLock(want bool) {
	m.t.Helper()
	assert.Equal(m.t, want, m.admin.Get(bounded(m.t), "{report}:fence").Val() == m.counter, "the master kept the counter")
	assert.Equal(m.t, want, !m.runJob(), "the lock kept a second job out")
}
