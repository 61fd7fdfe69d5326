//go:build unix

package main

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/child"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// These tests start real servers with the files that the pages for operators show.

// fileOfPage returns the indented block of a page that begins with this word.
func fileOfPage(t *testing.T, page, firstWord string) string {
	t.Helper()
	return readPage(t, "docs/operate/"+page).Find(`\n\n    ` + firstWord + `.*\n(?:    .*\n|\n)*`)
}

// A pageServer runs on a port of its own, in place of the address that its page shows.
type pageServer struct {
	t            *testing.T
	addr, folder string
	admin        *redis.Client
	process      *child.Process
}

func newPageServer(t *testing.T) *pageServer {
	testenv.RedisServer(t)
	addr, reservation, err := masters.ReservePort()
	must(t, err)
	admin := redis.NewClient(&redis.Options{Addr: addr, Password: "ADMIN_PASSWORD", ReadTimeout: -1})
	t.Cleanup(func() { admin.Close(); reservation.Close() })
	return &pageServer{t: t, addr: addr, folder: t.TempDir(), admin: admin}
}

// start starts the server with a configuration, and waits until it is ready. The log shows that this
// process has the port, and no other.
func (s *pageServer) start(config string, flags ...string) {
	file, log := filepath.Join(s.folder, "server.conf"), filepath.Join(s.t.TempDir(), "log")
	must(s.t, os.WriteFile(file, []byte(strings.ReplaceAll(config, "/var/lib/redis", s.folder)), 0o600))
	host, port, _ := net.SplitHostPort(s.addr)
	args := slices.Concat([]string{file}, flags, []string{"--bind", host, "--port", port, "--dir", s.folder, "--logfile", log})
	process, err := child.Start(exec.Command(testenv.RedisServer(s.t), args...))
	must(s.t, err)
	s.t.Cleanup(func() { process.Kill(bounded(s.t)) })
	s.process = process
	eventually(s.t, "the server is ready", func() bool {
		text, _ := os.ReadFile(log)
		if process.Ended() {
			s.t.Fatalf("the server does not start with:\n%s\n%s", config, text)
		}
		return strings.Contains(string(text), "Ready to accept") || strings.Contains(string(text), "+monitor")
	})
}

func (s *pageServer) stop() {
	must(s.t, s.process.Signal(syscall.SIGTERM))
	<-s.process.Done()
}

func (s *pageServer) do(command string) string {
	return masterstest.Do(s.t, s.admin, masterstest.Words(command)...)
}

// The server is writing a snapshot, so Redis only schedules the append-only file.
func TestEnablingPersistenceAsAdvisedKeepsTheData(t *testing.T) {
	t.Parallel()
	t.Run("page", func(t *testing.T) {
		followAdviceOnPersistence(t, readPage(t, "docs/operate/masters.md").Section("Settings"))
	})
	t.Run("doctor", func(t *testing.T) {
		followAdviceOnPersistence(t, testenv.NewPage(t, "persistenceAdvice", persistenceAdvice))
	})
}

func followAdviceOnPersistence(t *testing.T, advice testenv.Page) {
	t.Parallel()
	s := newPageServer(t)
	s.start("requirepass ADMIN_PASSWORD")
	s.do("MSET a 1 b 2")
	s.do("CONFIG SET rdb-key-save-delay 500000")
	s.do("BGSAVE")
	s.do("CONFIG SET rdb-key-save-delay 0")

	s.do(advice.Find(`CONFIG SET \w+ \w+`))
	fields := advice.FindAll(`aof_\w+:\w+`)
	eventually(t, "INFO shows the fields of the advice", func() bool {
		info := s.do("INFO persistence")
		return !slices.ContainsFunc(fields, func(field string) bool { return !strings.Contains(info, field) })
	})
	s.stop()
	s.start(fileOfPage(t, "masters.md", "bind"))
	if got := s.do("MGET a b"); got != "1 2" {
		t.Errorf("after the restart, the server has %q", got)
	}

	env := envWith("redis://locks:PASSWORD@" + s.addr)
	eventually(t, "doctor accepts the server", func() bool { return execute(env, doctor...).status == exitHealthy })
	execute(env, "run", "--key=report", longTTL, "true").assertExit(t, 0)
}

// startReplicatedMaster starts the master and the replicas of one-redis.md. It also returns the page's file for their Sentinels.
func startReplicatedMaster(t *testing.T) (master *pageServer, sentinelConfig string) {
	master = newPageServer(t)
	onThisMachine := strings.NewReplacer("10.0.0.1 6379", strings.Replace(master.addr, ":", " ", 1)).Replace
	ofReplica := fileOfPage(t, "masters.md", "bind") + onThisMachine(fileOfPage(t, "one-redis.md", "masterauth"))
	ofMaster, _, _ := strings.Cut(ofReplica, "replicaof")
	master.start(ofMaster, "--repl-diskless-sync-delay", "0")
	for range 2 {
		newPageServer(t).start(ofReplica, "--repl-diskless-sync-delay", "0")
	}
	eventually(t, "the replicas follow", func() bool { return strings.Count(master.do("INFO replication"), "state=online") == 2 })
	return master, onThisMachine(fileOfPage(t, "one-redis.md", "port"))
}

func TestDocumentedSentinelGroupGrantsLocksAfterItsMasterDies(t *testing.T) {
	t.Parallel()
	master, sentinelConfig := startReplicatedMaster(t)
	url := sentinelSection(t).Find(`REDLOCK_MASTERS='(.*?)'`)
	password := filepath.Join(t.TempDir(), "password")
	must(t, os.WriteFile(password, []byte("PASSWORD\n"), 0o600))
	for _, name := range []string{"s1", "s2", "s3"} {
		s := newPageServer(t)
		s.start(sentinelConfig, "--sentinel")
		url = strings.Replace(url, name+":26379", s.addr, 1)
		for login, refusal := range map[string]string{"": "NOAUTH", "locks:PASSWORD@": "NOPERM"} {
			o, err := redis.ParseURL("redis://" + login + s.addr)
			must(t, err)
			client := redis.NewClient(o)
			defer client.Close()
			testenv.ErrorContains(t, client.Do(bounded(t), "SENTINEL", "FAILOVER", "mymaster").Err(), refusal)
		}
	}
	eventually(t, "doctor accepts the group", func() bool {
		got := execute(envWith(url), slices.Concat(doctor, []string{"--password-file", password})...)
		return got.status == exitHealthy && strings.Count(got.stdout, "up: 3 of 3, needed: 2; replicas that could take over: 2") == 3
	})

	must(t, master.process.Kill(bounded(t)))
	url = strings.Replace(url, "locks@", "locks:PASSWORD@", 1) + "&password=PASSWORD" // as in Go
	execute(envWith(url), "run", "--key=report", "--wait=100s", longTTL, "true").assertExit(t, 0)
}
