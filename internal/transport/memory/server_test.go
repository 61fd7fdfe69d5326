//go:build unix && !race

package memory_test

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/alicebob/miniredis/v2"
	miniserver "github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/child"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/internal/testing/testnet"
)

// A server runs the script. Its clock moves only when the test sets it, so every time and every
// lifetime can be compared exactly.
type server struct {
	*redis.Client
	setClock func(time.Time)
}

// started is the start time of the servers and the model.
var started = epoch.Add(-30 * time.Minute)

// connect returns a client that is closed when the test ends.
func connect(t *testing.T, network, addr string) *redis.Client {
	client := redis.NewClient(&redis.Options{Network: network, Addr: addr, ReadTimeout: longTimeout, Protocol: 2})
	t.Cleanup(func() { client.Close() })
	return client
}

// startRedisServer starts redis-server with a preloaded library that stops its clock.
func startRedisServer(t *testing.T) server {
	program, compiler := testenv.RedisServer(t), testenv.Compiler(t)
	socket := testnet.SocketPath(t)
	dir := filepath.Dir(socket)

	// Build the library, which reads the time from a file that the test writes.
	testenv.DependsOnFiles(t, "testdata/stopped.c")
	compile := exec.Command(compiler, "-shared", "-fPIC", "-o", filepath.Join(dir, "stopped.so"), "testdata/stopped.c")
	out, err := compile.CombinedOutput()
	require.NoError(t, err, "%s", out)
	serverTime := mapClock(t, filepath.Join(dir, "clock"))
	serverTime.Store(started.UnixMicro())

	// Start the server on a Unix socket, without persistence.
	cmd := exec.Command(program, "--port", "0", "--unixsocket", socket, "--save", "")
	version, err := exec.Command(program, "--version").Output()
	require.NoError(t, err)
	if !bytes.Contains(version, []byte(" v=6.")) { // Redis 6.2 always has DEBUG
		cmd.Args = append(cmd.Args, "--enable-debug-command", "yes")
	}
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "LD_PRELOAD=./stopped.so")
	process, err := child.Start(cmd)
	require.NoError(t, err)
	t.Cleanup(func() {
		process.Signal(syscall.SIGKILL)
		<-process.Done()
	})
	testenv.Eventually(t, "the server listens", func() bool {
		_, err := os.Stat(socket)
		return err == nil
	})

	s := server{
		Client:   connect(t, "unix", socket),
		setClock: func(now time.Time) { serverTime.Store(now.UnixMicro()) },
	}
	// Redis 8's background expiry deletes a key during its last millisecond, and on a stopped clock
	// that millisecond never ends.
	require.NoError(t, s.Do(t.Context(), "DEBUG", "SET-ACTIVE-EXPIRE", "0").Err())
	requireStoppedClock(t, s, program, version)
	return s
}

// readsCPUClock matches Valkey 9.1 and later, which also read the processor's clock. No library can
// intercept that.
var readsCPUClock = regexp.MustCompile(`^Valkey .*v=(9\.[1-9]|\d\d)`)

// requireStoppedClock stops the test if the preloaded library has no effect on this build of the server.
func requireStoppedClock(t *testing.T, s server, program string, version []byte) {
	skip := testenv.Missing
	if readsCPUClock.Match(version) {
		skip = testenv.Impossible
	}
	for range 20 {
		now, err := s.Time(t.Context()).Result()
		require.NoError(t, err)
		if !now.Equal(started) {
			skip(t, "the clock of "+program+" cannot be stopped")
		}
	}
}

// mapClock creates the file that testdata/stopped.c reads, and maps its contents into memory. The
// file holds the time in microseconds, as 8 bytes.
func mapClock(t *testing.T, path string) *atomic.Int64 {
	file, err := os.Create(path)
	require.NoError(t, err)
	defer file.Close()
	require.NoError(t, file.Truncate(8))

	data, err := syscall.Mmap(int(file.Fd()), 0, 8, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	require.NoError(t, err)
	t.Cleanup(func() { syscall.Munmap(data) })
	return (*atomic.Int64)(unsafe.Pointer(&data[0]))
}

// startMiniredis starts miniredis, with an INFO command that reports the uptime on the test's clock.
func startMiniredis(t *testing.T) server {
	m := miniredis.RunT(t)
	var serverTime atomic.Pointer[time.Time]
	serverTime.Store(&started)
	m.Server().SetPreHook(func(peer *miniserver.Peer, command string, _ ...string) (handled bool) {
		if command == "INFO" {
			peer.WriteBulk(fmt.Sprintf("uptime_in_seconds:%d\r\n", serverTime.Load().Unix()-started.Unix()))
		}
		return command == "INFO"
	})

	setClock := func(now time.Time) {
		previous := serverTime.Swap(&now)
		m.SetTime(now)
		m.FastForward(now.Sub(*previous))
	}
	return server{Client: connect(t, "tcp", m.Addr()), setClock: setClock}
}
