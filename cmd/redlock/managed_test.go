//go:build long && unix

package main

import (
	"crypto/tls"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
	"github.com/quorumlock/quorumlock/internal/testing/testnet"
)

// These are the indexes of a managedRedis's servers, named for their roles at the start.
const (
	primary = 0
	standby = 1
)

// A managedRedis imitates a provider: a master and its replica behind one endpoint, which hides
// CONFIG, ACL and some fields of INFO.
type managedRedis struct {
	*cluster
	endpoint *proxy.Proxy
	fronts   []string // for each server, the address of the relay that hides them
}

func TestDoctorAcceptsOneRedis(t *testing.T) {
	c := startServers(t, 1)
	awaitHealthy(t, c.env())

	t.Run("with a note that it has no spare", func(t *testing.T) {
		c.do("CONFIG SET appendonly yes")

		text, asJSON := executeDoctor(c.env()), executeDoctor(c.env(), "--json")

		text.assertExit(t, exitHealthy, "note: ", "no locks while it is down", "the masters are fine")
		asJSON.assertExit(t, exitHealthy, `"no-spare"`, `"note"`)
	})

	t.Run("with a warning if it has no persistence", func(t *testing.T) {
		c.do("CONFIG SET appendonly no")

		got := executeDoctor(c.env())

		got.assertExit(t, exitWarning, "CONFIG SET appendonly yes")
	})

	// A server that denies CONFIG may or may not be managed. Doctor gets two things to advise on: a setting, and
	// the permission for MGET, without which locking still works.
	t.Run("with advice for own and managed servers if it denies CONFIG", func(t *testing.T) {
		c.do("CONFIG SET appendonly no")
		c.do("ACL SETUSER locks on >secret ~* &* +@all -config -mget")

		got := executeDoctor(envWith(c.urlsAs("locks:secret")...))

		got.assertExit(t, exitWarning,
			"parameter group", "on your own server: ACL SETUSER", "on a managed Redis: grant this user +mget")
	})
}

func TestDoctorAcceptsAManagedRedisAndNamesWhatIsUnknown(t *testing.T) {
	tests := []struct {
		name, hiddenFields, wantUnknown string
	}{
		{name: "complete INFO", wantUnknown: "unknown: appendfsync\n"},
		{
			name:         "hidden identity",
			hiddenFields: "run_id uptime_in_seconds",
			wantUnknown:  "unknown: appendfsync, uptime\n",
		},
		{
			name:         "hidden settings",
			hiddenFields: "role aof_enabled maxmemory_policy redis_version valkey_version",
			wantUnknown:  "appendonly, maxmemory-policy, version, role\n",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			m := startManaged(t, strings.Fields(tt.hiddenFields)...)
			// Any output would make cron send mail.
			for _, command := range []string{"run", "lead"} {
				execute(m.env(), command, "--key=k", longTTL, "true").assertSilentExit(t, 0)
			}

			m.do("CONFIG SET appendonly no") // no warning, because a managed Redis can fail over to its replica
			awaitHealthy(t, m.env())

			executeDoctor(m.env()).
				assertExit(t, exitHealthy,
					tt.wantUnknown, "until its failover completes", "see the notes for what could not be checked")
		})
	}
}

func TestDoctorAdvisesOnlyWhatAManagedRedisAllows(t *testing.T) {
	m := startManaged(t)

	// The master has no replica and no persistence, and may evict locks. The usual remedies are commands that a
	// provider does not allow.
	m.onMaster(standby).do("REPLICAOF NO ONE")
	m.do("CONFIG SET appendonly no")
	m.do("CONFIG SET maxmemory-policy volatile-lru")
	forbiddenCommands := regexp.MustCompile(`CONFIG SET|ACL SETUSER|ACL SAVE|REPLICAOF`)

	restrictions := []string{"-mget", "-info", "-time", "-publish", "resetkeys ~other"}
	for _, denied := range restrictions {
		t.Run(denied, func(t *testing.T) {
			m.do("ACL SETUSER locks reset on >secret ~* &* +@all " + denied)

			got := execute(envWith("redis://locks:secret@"+m.endpoint.Addr()), "doctor", "--key=k")

			assert.NotRegexp(t, forbiddenCommands, got.stdout)
			assert.Contains(t, got.stdout, "provider's console")
		})
	}

	executeDoctor(m.env()).assertExit(t, exitWarning,
		"volatile-lru may evict locks", "noeviction in the provider's console", "add a replica")
}

// The password stands for an IAM or Entra token, and the certificate is from an unknown authority.
func TestLeaderKeepsItsLockWithARenewedTokenAndSkipVerify(t *testing.T) {
	t.Parallel()
	c := startServers(t, 1)
	c.do("ACL SETUSER locks on >first ~* &* +@all")
	url := "rediss://locks@" + startUntrustedTLSProxy(t, c.masters[0].Addr()) + "?dial_timeout=1m"
	token := fileWith(t, "first")

	// Without skip_verify, the certificate is rejected.
	execute(envWith(url), "doctor", "--password-file", token).assertExit(t, exitCritical, "certificate")

	leader := startRedlock(t, envWith(url+"&skip_verify=true"),
		"lead", "--key=k", "--password-file", token, testBinary(t), politeJob)
	leader.requireLine("started")

	// The token is replaced, and the leader has to reconnect.
	require.NoError(t, os.Rename(fileWith(t, "second"), token))
	c.do("ACL SETUSER locks resetpass >second")
	c.do("CLIENT KILL USER locks")

	// An extension proves that the leader has authenticated with the new token.
	const onlyMaster = 0
	c.awaitExtension("k", onlyMaster)
	leader.signal(syscall.SIGTERM)
	leader.wait().assertExit(t, 0)
}

// Redlock cannot see why its key is gone, so it mentions eviction whenever the policy allows it. That includes a key
// that a rival has taken, because an eviction may have let the rival in.
func TestRunNamesEvictionAsACauseOfALostLock(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name         string
		policy       string
		lossCommand  string // takes the lock from its holder
		ttlFlag      string
		forceRelease bool // by ending the job; with longTTL, no extension is due that could find the loss
		wantEviction bool
	}{
		{
			name:         "found by the release",
			policy:       "volatile-lru",
			lossCommand:  "DEL k",
			ttlFlag:      longTTL,
			forceRelease: true,
			wantEviction: true,
		},
		{
			name:         "found by an extension",
			policy:       "volatile-lru",
			lossCommand:  "DEL k",
			ttlFlag:      "--ttl=10s",
			wantEviction: true,
		},
		{
			name:         "taken by a rival",
			policy:       "allkeys-lru",
			lossCommand:  "SET k rival PX 600000",
			ttlFlag:      longTTL,
			forceRelease: true,
			wantEviction: true,
		},
		{
			name:         "without eviction",
			policy:       "noeviction",
			lossCommand:  "DEL k",
			ttlFlag:      longTTL,
			forceRelease: true,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			m := startManaged(t)
			m.do("CONFIG SET maxmemory-policy " + tt.policy)
			holder := startRedlock(t, m.env(), "run", "--key=k", tt.ttlFlag, testBinary(t), politeJob)
			holder.requireLine("started")

			m.onMaster(primary).do(tt.lossCommand)
			if tt.forceRelease {
				holder.signal(syscall.SIGTERM)
			}
			got := holder.wait()

			got.assertExit(t, exitLockLost)
			assertContainsIf(t, tt.wantEviction, got.stderr, "may have evicted the lock")
			if tt.forceRelease { // only a failed release adds the remedy
				assertContainsIf(t, tt.wantEviction, got.stderr, "a cache must keep evicting")
			}
		})
	}
}

// startUntrustedTLSProxy forwards TLS connections to a master, and returns its own address. Its certificate is from
// an unknown authority, and it asks clients for none.
func startUntrustedTLSProxy(t *testing.T, addr string) string {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(testnet.Certificate(t))
	require.NoError(t, err)
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{pair}})
	require.NoError(t, err)
	testnet.ServeOn(t, l, testnet.RelayTo(addr))
	return l.Addr().String()
}

// startManaged starts a managedRedis that hides these fields of INFO.
func startManaged(t *testing.T, hiddenFields ...string) *managedRedis {
	t.Helper()
	m := &managedRedis{cluster: startServers(t, 2)}
	m.do("CONFIG SET repl-diskless-sync-delay 0")
	m.replicate(standby, primary)
	eventually(t, "the replica has the data", func() bool {
		info := m.masters[standby].Client().Info(bounded(t), "replication").Val()
		return strings.Contains(info, "master_link_status:up")
	})

	hidden := []string{"config\r\n", "acl\r\n"}
	for _, field := range hiddenFields {
		hidden = append(hidden, field+":")
	}
	for _, server := range m.masters {
		m.fronts = append(m.fronts, testnet.Serve(t, testnet.RelayHiding(server.Addr(), hidden...)))
	}
	var err error
	m.endpoint, err = proxy.New(m.fronts[primary])
	require.NoError(t, err)
	t.Cleanup(func() { m.endpoint.Close() })
	return m
}

// env returns an environment with the endpoint as the only master.
func (m *managedRedis) env() []string { return envWith(m.endpoint.Addr()) }

// replicate makes one server a replica of the other.
func (m *managedRedis) replicate(replica, master int) {
	m.onMaster(replica).do("REPLICAOF " + hostAndPort(m.masters[master].Addr()))
}

// awaitExtension waits until a lock's remaining time on this master grows, which means that it has been extended.
func (c *cluster) awaitExtension(name string, master int) {
	c.t.Helper()
	left := func() time.Duration { return c.masters[master].Client().PTTL(bounded(c.t), name).Val() }
	last := left()
	eventually(c.t, "the lock is extended", func() bool {
		before := last
		last = left()
		return last > before
	})
}
