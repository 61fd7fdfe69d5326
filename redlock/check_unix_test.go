//go:build unix

package redlock_test

import (
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/child"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/internal/testenv/testnet"
	"github.com/quorumlock/quorumlock/redlock"
)

// startServerWithout starts a server on which a command is renamed, and returns its socket. Its
// user "few" may use only the keys of "lock".
func startServerWithout(t *testing.T, command string) (socket string) {
	t.Helper()
	socket = testnet.SocketPath(t)
	config := "port 0\n" +
		"unixsocket socket\n" +
		"user few on >secret ~lock ~{lock}* &* +@all\n" +
		"rename-command " + command + " other\n"
	cmd := exec.Command(testenv.RedisServer(t), "-") // reads its configuration from standard input
	cmd.Dir = filepath.Dir(socket)
	cmd.Stdin = strings.NewReader(config)

	process, err := child.Start(cmd)
	require.NoError(t, err)
	t.Cleanup(func() {
		process.Signal(syscall.SIGKILL)
		<-process.Done()
	})

	eventually(t, "the server listens", func() bool {
		conn, err := net.Dial("unix", socket)
		return err == nil && conn.Close() == nil
	})
	return socket
}

func TestCheckPassesOnlyIfLocksWorkWithARenamedCommand(t *testing.T) {
	testenv.RedisServer(t)
	required := strings.Fields("EVAL EVALSHA SELECT TIME GET SET DEL PEXPIRE")
	optional := strings.Fields("MGET PTTL PUBLISH SUBSCRIBE PING INFO CONFIG SCAN HELLO CLIENT SCRIPT")
	for _, command := range slices.Concat(required, optional) {
		t.Run(command, func(t *testing.T) {
			socket := startServerWithout(t, command)
			for _, user := range []string{"", "few:secret@"} {
				o, err := redlock.ParseURL("unix://" + user + socket + "?db=1")
				require.NoError(t, err)
				client := newClient(t, list(open(t, *o)))

				health, err := client.Check(bounded(t))

				if slices.Contains(required, command) {
					require.ErrorContains(t, err, "nknown") // Redis writes both "unknown" and "Unknown"
					continue
				}
				require.NoError(t, err)
				if command == "PUBLISH" || command == "SUBSCRIBE" {
					assertHasFinding(t, health.Masters[0], redlock.FindingNoChannels)
				}

				// Check has passed, so every kind of lock must work.
				for _, opt := range []redlock.Option{redlock.WithSlots(1), redlock.WithSlots(2), redlock.WithShared()} {
					l := mustAcquire(t, client, "lock", opt)
					require.NoError(t, l.Extend(bounded(t)))
					mustRelease(t, l)
				}
			}
		})
	}
}
