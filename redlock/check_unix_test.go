//go:build unix

package redlock_test

import (
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/child"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/internal/testing/testnet"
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

// forEachUser runs a subtest with a client of the default user, and one with a client of "few".
// Both use database 1, so that they need SELECT.
func forEachUser(t *testing.T, socket string, test func(*testing.T, *redlock.Client)) {
	users := []struct{ name, credentials string }{
		{name: "default"},
		{name: "few", credentials: "few:secret@"},
	}
	for _, user := range users {
		t.Run(user.name, func(t *testing.T) {
			o, err := redlock.ParseURL("unix://" + user.credentials + socket + "?db=1")
			require.NoError(t, err)
			test(t, newClient(t, list(open(t, *o))))
		})
	}
}

func TestCheckFailsIfARequiredCommandIsRenamed(t *testing.T) {
	testenv.RedisServer(t)
	for _, command := range []string{"EVAL", "EVALSHA", "SELECT", "TIME", "GET", "SET", "DEL", "PEXPIRE"} {
		t.Run(command, func(t *testing.T) {
			forEachUser(t, startServerWithout(t, command), func(t *testing.T, client *redlock.Client) {
				_, err := client.Check(bounded(t))

				require.Error(t, err)
				require.Regexp(t, "[Uu]nknown", err.Error())
			})
		})
	}
}

func TestCheckPassesAndLocksWorkIfAnOptionalCommandIsRenamed(t *testing.T) {
	testenv.RedisServer(t)
	tests := []struct {
		command     string
		wantFinding redlock.FindingCode
	}{
		{command: "MGET"},
		{command: "PTTL"},
		{command: "PUBLISH", wantFinding: redlock.FindingNoChannels},
		{command: "SUBSCRIBE", wantFinding: redlock.FindingNoChannels},
		{command: "PING"},
		{command: "INFO"},
		{command: "CONFIG"},
		{command: "SCAN"},
		{command: "HELLO"},
		{command: "CLIENT"},
		{command: "SCRIPT"},
	}
	kinds := []redlock.Option{redlock.WithSlots(1), redlock.WithSlots(2), redlock.WithShared()}
	for _, test := range tests {
		t.Run(test.command, func(t *testing.T) {
			forEachUser(t, startServerWithout(t, test.command), func(t *testing.T, client *redlock.Client) {
				health, err := client.Check(bounded(t))

				require.NoError(t, err)
				if test.wantFinding != "" {
					assertHasFinding(t, health.Masters[0], test.wantFinding)
				}

				for _, kind := range kinds {
					l := mustAcquire(t, client, "lock", kind)
					require.NoError(t, l.Extend(bounded(t)))
					mustRelease(t, l)
				}
			})
		})
	}
}
