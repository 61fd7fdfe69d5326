//go:build unix

package main

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// Doctor's searches stop after about 10,000 keys, so 30,000 are too many.
const fillDatabase = `redis.call('SELECT', ARGV[1]) for i = 1, 30000 do redis.call('SET', 'session:' .. i, 1) end`

// eval runs a script on the first master.
func (c *cluster) eval(script string, args ...any) {
	c.t.Helper()
	masterstest.Do(c.t, c.masters[0].Client(), append([]any{"EVAL", script + " return 1", 0}, args...)...)
}

// needSearch skips the test if doctor cannot search these servers for locks.
func (c *cluster) needSearch() {
	c.t.Helper()
	if c.masters[0].Client().Eval(bounded(c.t), "return redis.acl_check_cmd and 1", nil).Val() == nil {
		testenv.Impossible(c.t, "scripts cannot query the ACL before Redis 7")
	}
}

func TestDoctorFindsALockInALargeDatabaseBesideASmallOne(t *testing.T) {
	c := startServers(t, 1)
	c.eval(fillDatabase, 1)
	small, large := c.env(), envWith(c.urls()[0]+"/1")
	for _, env := range [][]string{small, large} {
		execute(env, "run", "--key=k", longTTL, "true").assertExit(t, 0)
	}

	for _, env := range [][]string{small, large} {
		got := executeDoctor(env)

		assert.Contains(t, got.stdout, `lock "k" in database`)
		assert.NotContains(t, got.stdout, unsearchedDatabases)
	}
}

func TestDoctorReportsASearchThatItCouldNotFinish(t *testing.T) {
	const otherLists = "could not finish its search for clients with other masters"
	tests := map[string]struct {
		masters int
		prepare func(*cluster)
		flags   []string
		want    []string
		scans   bool // the search needs Redis 7
	}{
		"two large databases": {
			masters: 1,
			prepare: func(c *cluster) {
				c.eval(fillDatabase, 0)
				c.eval(fillDatabase, 1)
			},
			want: []string{unsearchedDatabases + " (it gave up after 10,000 keys", "--key"},
		},
		"hidden databases": {
			masters: 1,
			prepare: func(c *cluster) { c.do("ACL SETUSER locks -info") },
			want:    []string{unsearchedDatabases + " (requires +info"},
		},
		"many keys": {
			masters: 1,
			prepare: func(c *cluster) { c.eval(fillDatabase, 0) },
			want:    []string{otherLists, "--key", summaryUnchecked},
			scans:   true,
		},
		"many locks": {
			masters: 1,
			prepare: func(c *cluster) {
				c.eval(`for i = 1, 101 do
					redis.call('SET', i, 'holder', 'EX', 600) redis.call('SET', '{' .. i .. '}:fence', 1) end`)
			},
			want:  []string{"100 locks"},
			scans: true,
		},
		"a key that may be extended later": {
			masters: 3,
			prepare: func(c *cluster) { c.onMaster(0).do("SET k holder EX 600") },
			flags:   []string{"--key=k"},
			want:    []string{otherLists, `lock "k"`, summaryUnchecked},
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startServers(t, tt.masters)
			if tt.scans {
				c.needSearch()
			}
			c.do("ACL SETUSER locks on >PASSWORD ~* &* +@all")
			env := envWith(c.urlsAs("locks:PASSWORD")...)
			awaitHealthy(t, env)
			tt.prepare(c)

			got := executeDoctor(env, tt.flags...)

			for _, text := range tt.want {
				assert.Contains(t, got.stdout, text)
			}
			assert.NotContains(t, got.stdout, summaryFine)
		})
	}
}

func TestDoctorReportsThatItsUserMayNotSearch(t *testing.T) {
	c := startServers(t, 1)
	c.do(unquote(documentedUser))
	env := envWith(c.urlsAs("locks:PASSWORD")...)
	awaitHealthy(t, env)

	executeDoctor(env).assertExit(t, exitHealthy, "did not search for clients with other masters (requires +scan")
	assert.NotContains(t, executeDoctor(env, "--key=k").stdout, "search")
}
