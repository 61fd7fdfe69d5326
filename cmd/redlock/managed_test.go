//go:build unix

package main

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/proxy"
	"github.com/quorumlock/quorumlock/internal/testenv/testnet"
)

// A managedRedis imitates a provider: a master and its replica behind one endpoint, which hides
// CONFIG, ACL and some fields of INFO.
type managedRedis struct {
	*cluster
	endpoint *proxy.Proxy
	fronts   []string // for each server, the address that hides these things
}

func startManaged(t *testing.T, hiddenFields ...string) *managedRedis {
	m := &managedRedis{cluster: startServers(t, 2)}
	m.do("CONFIG SET repl-diskless-sync-delay 0")
	m.replicate(1, 0)
	eventually(t, "the replica has the data", func() bool {
		return strings.Contains(m.masters[1].Client().Info(bounded(t), "replication").Val(), "master_link_status:up")
	})
	for _, server := range m.masters {
		m.fronts = append(m.fronts, testnet.Serve(t, hideFrom(server.Addr(), hiddenFields)))
	}
	var err error
	m.endpoint, err = proxy.New(m.fronts[0])
	must(t, err)
	t.Cleanup(func() { m.endpoint.Close() })
	return m
}

func (m *managedRedis) env() []string { return envWith(m.endpoint.Addr()) }

func (m *managedRedis) replicate(replica, master int) {
	m.do("REPLICAOF "+strings.Replace(m.masters[master].Addr(), ":", " ", 1), replica)
}

// hideFrom relays connections to a server. It spoils the names of commands and fields, and keeps
// their lengths, so that it need not parse the protocol.
func hideFrom(addr string, fields []string) func(net.Conn) {
	copyLines := func(to, from net.Conn, hides func(line string) bool) {
		defer to.Close()
		for in := bufio.NewReader(from); ; {
			line, err := in.ReadString('\n')
			if hides(line) {
				line = "_" + line[1:]
			}
			if io.WriteString(to, line); err != nil {
				return
			}
		}
	}
	return func(client net.Conn) {
		server, err := net.Dial("tcp", addr)
		if err != nil {
			return
		}
		go copyLines(server, client, func(line string) bool { return line == "config\r\n" || line == "acl\r\n" })
		copyLines(client, server, func(line string) bool {
			name, _, _ := strings.Cut(line, ":")
			return slices.Contains(fields, name)
		})
	}
}

// awaitHealthy waits until a server that has just started is old enough for doctor.
func awaitHealthy(t *testing.T, env []string) {
	t.Helper()
	eventually(t, "doctor ends with 0", func() bool { return execute(env, doctor...).status == exitHealthy })
}

func TestDoctorAcceptsOneRedis(t *testing.T) {
	c := startServers(t, 1)
	awaitHealthy(t, c.env())
	execute(c.env(), doctor...).assertExit(t, exitHealthy, "note: ", "no locks while it is down", "the masters are fine")
	execute(c.env(), append(doctor, "--json")...).assertExit(t, exitHealthy, `"no-spare"`, `"note"`)
	c.do("CONFIG SET appendonly no")
	execute(c.env(), doctor...).assertExit(t, exitWarning, "CONFIG SET appendonly yes")

	c.do("ACL SETUSER locks on >secret ~* &* +@all -config -mget")
	execute(envWith(c.urls("locks:secret")...), doctor...).
		assertExit(t, exitWarning, "parameter group", "on your own server: ACL SETUSER", "on a managed Redis: grant this user +mget")
}

func TestDoctorAcceptsAManagedRedisAndNamesWhatIsUnknown(t *testing.T) {
	for hidden, unknown := range map[string]string{
		"":                         "unknown: appendfsync\n",
		"run_id uptime_in_seconds": "unknown: appendfsync, uptime\n",
		"role aof_enabled maxmemory_policy redis_version valkey_version": "appendonly, maxmemory-policy, version, role\n",
	} {
		t.Run(hidden, func(t *testing.T) {
			m := startManaged(t, strings.Fields(hidden)...)
			m.do("CONFIG SET appendonly no")
			awaitHealthy(t, m.env())
			execute(m.env(), doctor...).assertExit(t, exitHealthy, unknown, "until its failover completes", "see the notes for what could not be checked")
			for _, command := range []string{"run", "lead"} {
				if got := execute(m.env(), command, "--key=k", longTTL, "true"); got != (result{}) {
					t.Errorf("cron would send mail for %s: %v", command, got)
				}
			}
		})
	}
}

func TestDoctorGivesAManagedRedisOnlyRemediesOfItsProvider(t *testing.T) {
	m := startManaged(t)
	m.do("REPLICAOF NO ONE", 1)
	m.do("CONFIG SET appendonly no")
	m.do("CONFIG SET maxmemory-policy volatile-lru")
	impossible := regexp.MustCompile(`CONFIG SET|ACL SETUSER|ACL SAVE|REPLICAOF`)
	for _, denied := range []string{"-mget", "-info", "-time", "-publish", "resetkeys ~other"} {
		m.do("ACL SETUSER locks reset on >secret ~* &* +@all " + denied)
		got := execute(envWith("redis://locks:secret@"+m.endpoint.Addr()), "doctor", "--key=k")
		if impossible.MatchString(got.stdout) || !strings.Contains(got.stdout, "provider's console") {
			t.Errorf("with %s: %v", denied, got)
		}
	}
	execute(m.env(), doctor...).assertExit(t, exitWarning, "volatile-lru may evict locks", "noeviction in the provider's console", "add a replica")
}

// The password stands for a token of IAM or Entra, and the certificate is of an unknown authority.
func TestLeaderKeepsItsLockWithARenewedTokenAndSkipVerify(t *testing.T) {
	t.Parallel()
	c := startServers(t, 1)
	c.do("ACL SETUSER locks on >first ~* &* +@all")
	pair, err := tls.LoadX509KeyPair(testnet.Certificate(t))
	must(t, err)
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{pair}})
	must(t, err)
	testnet.ServeOn(t, l, testnet.RelayTo(c.masters[0].Addr()))
	url, token := "rediss://locks@"+l.Addr().String()+"?dial_timeout=1m", fileWith(t, "first")
	execute(envWith(url), "doctor", "--password-file", token).assertExit(t, exitCritical, "certificate")

	leader := startRedlock(t, envWith(url+"&skip_verify=true"), "lead", "--key=k", "--password-file", token, testBinary(t), "child:polite")
	leader.requireLine("started")
	must(t, os.Rename(fileWith(t, "second"), token))
	c.do("ACL SETUSER locks resetpass >second")
	c.do("CLIENT KILL USER locks")
	c.awaitExtension("k", 0)
	leader.signal(syscall.SIGTERM)
	leader.wait().assertExit(t, 0)
}

// awaitExtension returns when the holder of a lock has extended it on this master.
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

func TestRunNamesEvictionAsACauseOfALostLock(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name, policy, loss, ttl string
	}{
		{"found by the release", "volatile-lru", "DEL k", longTTL},
		{"found by an extension", "volatile-lru", "DEL k", "--ttl=10s"},
		{"taken by a rival", "allkeys-lru", "SET k rival PX 600000", longTTL},
		{"without eviction", "noeviction", "DEL k", longTTL},
	} {
		t.Run(test.name, func(t *testing.T) {
			m := startManaged(t)
			m.do("CONFIG SET maxmemory-policy " + test.policy)
			holder := startRedlock(t, m.env(), "run", "--key=k", test.ttl, testBinary(t), "child:polite")
			holder.requireLine("started")
			m.do(test.loss, 0)
			if test.ttl == longTTL {
				holder.signal(syscall.SIGTERM)
			}
			got := holder.wait()
			got.assertExit(t, exitLockLost)
			if strings.Contains(got.stderr, "may have evicted the lock") != (test.policy != "noeviction") {
				t.Error(got)
			}
		})
	}
}
