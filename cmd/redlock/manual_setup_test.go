//go:build long && unix

package main

import (
	"crypto/sha256"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/child"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// These tests start real servers with the files that the pages for operators show.

// While Redis writes a snapshot, it postpones creating the append-only file, and a restart at that point would lose
// the data. The advice must therefore name the fields of INFO that show when the file is complete.
func TestEnablingPersistenceAsAdvisedKeepsTheData(t *testing.T) {
	t.Parallel()
	t.Run("page", func(t *testing.T) {
		t.Parallel()
		followAdviceOnPersistence(t, readPage(t, "docs/operate/masters.md").Section("Settings"))
	})

	t.Run("doctor", func(t *testing.T) {
		t.Parallel()
		followAdviceOnPersistence(t, testenv.NewPage(t, "persistenceAdvice", persistenceAdvice))
	})
}

// followAdviceOnPersistence enables the append-only file as advised, restarts the server with the manual's
// configuration, and checks that it has kept its data.
func followAdviceOnPersistence(t *testing.T, advice testenv.Page) {
	s := newDocumentedServer(t)
	s.start("requirepass ADMIN_PASSWORD")
	s.do("MSET a 1 b 2")

	// Start a slow snapshot.
	s.do("CONFIG SET rdb-key-save-delay 500000") // microseconds per key, so the snapshot takes a second
	s.do("BGSAVE")
	s.do("CONFIG SET rdb-key-save-delay 0")

	// Send the advised command, wait for the advised fields, and restart.
	s.do(advice.Find(`CONFIG SET \w+ \w+`))
	fields := advice.FindAll(`aof_\w+:\w+`)
	eventually(t, "INFO shows the fields of the advice", func() bool {
		info := s.do("INFO persistence")
		for _, field := range fields {
			if !strings.Contains(info, field) {
				return false
			}
		}
		return true
	})
	s.stop()
	s.start(configInPage(t, "masters.md", "bind"))

	assert.Equal(t, "1 2", s.do("MGET a b"), "data after the restart")

	// The manual's configuration also satisfies doctor, and lets its user acquire a lock.
	env := envWith("redis://locks:PASSWORD@" + s.addr)
	awaitHealthy(t, env)
	execute(env, "run", "--key=report", longTTL, "true").assertExit(t, 0)
}

func TestDocumentedSentinelGroupGrantsLocksAfterItsMasterDies(t *testing.T) {
	t.Parallel()
	master, sentinelConfig := startReplicatedMaster(t)
	url := sentinelSection(t).Find(`REDLOCK_MASTERS='(.*?)'`)
	password := fileWith(t, "PASSWORD\n")

	// Start the manual's three Sentinels, and put their real addresses into its URL.
	var sentinels []*documentedServer
	for _, name := range []string{"s1", "s2", "s3"} {
		s := newDocumentedServer(t)
		s.start(sentinelConfig, "--sentinel")
		url = strings.Replace(url, name+":26379", s.addr, 1)
		s.requireFailoverRefused()
		sentinels = append(sentinels, s)
	}

	eventually(t, "doctor accepts the group", func() bool {
		got := executeDoctor(envWith(url), "--password-file", password)
		return got.status == exitHealthy && strings.Count(got.stdout, healthySentinel) == 3
	})

	// With the master dead, the run can succeed only if the Sentinels promote a replica during its wait.
	require.NoError(t, master.process.Kill(bounded(t)))
	fullURL := strings.Replace(url, "locks@", "locks:PASSWORD@", 1) + "&password=PASSWORD" // needs no password file

	execute(envWith(fullURL), "run", "--key=report", "--wait=100s", longTTL, "true").assertExit(t, 0)

	// The Sentinels have made the replicas rewrite their files, and will make the former master a replica.
	master.startFromFiles()
	master.awaitLinkToMaster()
	for _, s := range slices.Concat(master.replicas, sentinels, []*documentedServer{master}) {
		s.assertHidesAdminPassword()
	}
}

func TestDocumentedReplicaFollowsItsMasterThroughRestarts(t *testing.T) {
	t.Parallel()
	master, _ := startReplicatedMaster(t)
	replica := master.replicas[0]
	env := envWith("redis://locks:PASSWORD@" + master.addr)

	for _, s := range []*documentedServer{replica, master} {
		s.do("CONFIG REWRITE")
		s.restart()
		s.assertHidesAdminPassword()
	}
	execute(env, "run", "--key=report", "--wait=100s", longTTL, "--min-hold=1h", "true").assertExit(t, 0)

	eventually(t, "the replica has the lock", func() bool {
		return replica.admin.Exists(bounded(t), "report").Val() == 1
	})
}

func (s *documentedServer) awaitLinkToMaster() {
	s.t.Helper()
	eventually(s.t, "the server follows a master", func() bool {
		return strings.Contains(s.admin.Info(bounded(s.t), "replication").Val(), "master_link_status:up")
	})
}

// assertHidesAdminPassword checks that the user locks finds the administrator's password, or its hash, in no
// reply. Its other commands read only keys, channels and the time.
func (s *documentedServer) assertHidesAdminPassword() {
	t := s.t
	t.Helper()
	user := redis.NewClient(&redis.Options{
		Addr: s.addr, Username: "locks", Password: "PASSWORD", ReadTimeout: noTimeout,
	})
	defer user.Close()
	require.NoError(t, user.Ping(bounded(t)).Err())
	hash := fmt.Sprintf("%x", sha256.Sum256([]byte("ADMIN_PASSWORD")))
	commands := []string{
		"CONFIG GET *", "CONFIG GET requirepass", "CONFIG GET masterauth", "INFO everything", "HELLO",
		"ACL LIST", "ACL GETUSER default", "SLOWLOG GET 128",
		"SENTINEL MASTER mymaster", "SENTINEL REPLICAS mymaster", "SENTINEL SENTINELS mymaster",
	}
	for _, command := range commands {
		direct := masterstest.Words(command)
		inScript := append([]any{"EVAL", "return redis.call(unpack(ARGV))", 0}, direct...)
		for _, args := range [][]any{direct, inScript} {
			reply := fmt.Sprint(user.Do(bounded(t), args...).Result())

			assert.NotContains(t, reply, "ADMIN_PASSWORD", "%v shows the password", args)
			assert.NotContains(t, reply, hash, "%v shows the password's hash", args)
		}
	}
}

// requireFailoverRefused checks that neither an anonymous client nor the lock user may force a failover.
func (s *documentedServer) requireFailoverRefused() {
	t := s.t
	t.Helper()
	tests := []struct {
		name, credentials, wantError string
	}{
		{name: "anonymous client", credentials: "", wantError: "NOAUTH"},
		{name: "lock user", credentials: "locks:PASSWORD@", wantError: "NOPERM"},
	}
	for _, tt := range tests {
		o, err := redis.ParseURL("redis://" + tt.credentials + s.addr)
		require.NoError(t, err)
		client := redis.NewClient(o)
		defer client.Close()

		err = client.Do(bounded(t), "SENTINEL", "FAILOVER", "mymaster").Err()

		require.ErrorContains(t, err, tt.wantError, tt.name)
	}
}

// startReplicatedMaster starts the master and the replicas of one-redis.md. It also returns the page's file for
// their Sentinels.
func startReplicatedMaster(t *testing.T) (master *documentedServer, sentinelConfig string) {
	t.Helper()
	master = newDocumentedServer(t)
	onThisMachine := strings.NewReplacer("10.0.0.1 6379", hostAndPort(master.addr)).Replace
	replicaConfig := configInPage(t, "masters.md", "bind") +
		onThisMachine(configInPage(t, "one-redis.md", "user replica"))
	masterConfig, _, _ := strings.Cut(replicaConfig, "replicaof")

	const syncAtOnce = "repl-diskless-sync-delay 0\n"
	master.start(syncAtOnce + masterConfig)
	for range 2 {
		replica := newDocumentedServer(t)
		replica.start(syncAtOnce + replicaConfig)
		master.replicas = append(master.replicas, replica)
	}
	eventually(t, "the replicas follow", func() bool {
		return strings.Count(master.do("INFO replication"), "state=online") == 2
	})
	return master, onThisMachine(configInPage(t, "one-redis.md", "port"))
}

// configInPage returns the indented block of a page that begins with this word.
func configInPage(t *testing.T, page, firstWord string) string {
	t.Helper()
	firstLine := `\n\n    ` + firstWord + `.*\n`
	const indentedOrBlankLines = `(?:    .*\n|\n)*`
	return readPage(t, "docs/operate/"+page).Find(firstLine + indentedOrBlankLines)
}

// A documentedServer is a redis-server or a Sentinel with a configuration from the manual. It listens on a
// reserved port instead of the address that the manual shows.
type documentedServer struct {
	t            *testing.T
	addr, folder string
	admin        *redis.Client
	process      *child.Process
	logFile      string              // of the latest start
	replicas     []*documentedServer // set by startReplicatedMaster
}

// newDocumentedServer reserves a port and a folder for a server, but does not start it.
func newDocumentedServer(t *testing.T) *documentedServer {
	t.Helper()
	testenv.RedisServer(t)
	addr, reservation, err := masters.ReservePort()
	require.NoError(t, err)
	admin := redis.NewClient(&redis.Options{Addr: addr, Password: "ADMIN_PASSWORD", ReadTimeout: noTimeout})
	t.Cleanup(func() {
		admin.Close()
		reservation.Close()
	})
	return &documentedServer{t: t, addr: addr, folder: t.TempDir(), admin: admin}
}

func (s *documentedServer) configFile() string { return filepath.Join(s.folder, "server.conf") }

// start starts the server with a configuration, and waits until it is ready. It watches the log, because a reply
// on the port could come from another process.
func (s *documentedServer) start(config string, flags ...string) {
	s.t.Helper()
	file := s.configFile()
	s.logFile = filepath.Join(s.t.TempDir(), "log")
	require.NoError(s.t, os.WriteFile(file, []byte(strings.ReplaceAll(config, "/var/lib/redis", s.folder)), 0o600))
	host, port, _ := net.SplitHostPort(s.addr)
	args := slices.Concat([]string{file}, flags, []string{
		"--bind", host, "--port", port, "--dir", s.folder, "--logfile", s.logFile,
	})

	process, err := child.Start(exec.Command(testenv.RedisServer(s.t), args...))
	require.NoError(s.t, err)
	s.t.Cleanup(func() { process.Kill(bounded(s.t)) })
	s.process = process
	eventually(s.t, "the server is ready", func() bool {
		text, _ := os.ReadFile(s.logFile) // may not exist yet
		require.False(s.t, process.Ended(), "the server exited; configuration:\n%s\nlog:\n%s", config, text)
		const serverReady, sentinelReady = "Ready to accept", "+monitor"
		return strings.Contains(string(text), serverReady) || strings.Contains(string(text), sentinelReady)
	})
}

// stop shuts the server down cleanly, and waits until it has exited.
func (s *documentedServer) stop() {
	s.t.Helper()
	require.NoError(s.t, s.process.Signal(syscall.SIGTERM))
	<-s.process.Done()
}

// startFromFiles starts the server with the configuration that is in its folder.
func (s *documentedServer) startFromFiles() {
	s.t.Helper()
	s.start(s.readFile(s.configFile()))
}

// restart restarts a master or a replica. After a full sync, a replica refuses to shut down until it has written a new
// append-only file, so restart waits for that.
func (s *documentedServer) restart() {
	s.t.Helper()
	eventually(s.t, "the append-only file is written", func() bool {
		info := s.do("INFO persistence")
		return strings.Contains(info, "aof_rewrite_in_progress:0") && strings.Contains(info, "aof_rewrite_scheduled:0")
	})
	s.stop()
	s.startFromFiles()
}

func (s *documentedServer) readFile(path string) string {
	s.t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(s.t, err)
	return string(text)
}

// do sends a command as the administrator, and returns the reply.
func (s *documentedServer) do(command string) string {
	s.t.Helper()
	return masterstest.Do(s.t, s.admin, masterstest.Words(command)...)
}
