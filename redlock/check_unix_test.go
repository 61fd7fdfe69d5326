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

	"github.com/quorumlock/quorumlock/internal/child"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/internal/testenv/testnet"
	"github.com/quorumlock/quorumlock/redlock"
)

// startServerWithout starts a server on which a command is renamed, and returns its socket. Its user "few" may use only the keys of "lock".
func startServerWithout(t *testing.T, command string) (socket string) {
	socket = testnet.SocketPath(t)
	cmd := exec.Command(testenv.RedisServer(t), "-")
	cmd.Dir, cmd.Stdin = filepath.Dir(socket), strings.NewReader("port 0\nunixsocket socket\nuser few on >secret ~lock ~{lock}* &* +@all\nrename-command "+command+" other\n")
	process, err := child.Start(cmd)
	must(t, err)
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
	const needed = "EVAL EVALSHA SELECT TIME GET SET DEL PEXPIRE"
	for command := range strings.FieldsSeq(needed + " MGET PTTL PUBLISH SUBSCRIBE PING INFO CONFIG SCAN HELLO CLIENT SCRIPT") {
		t.Run(command, func(t *testing.T) {
			socket := startServerWithout(t, command)
			for _, user := range []string{"", "few:secret@"} {
				o, err := redlock.ParseURL("unix://" + user + socket + "?db=1")
				must(t, err)
				client := newClient(t, list(open(t, *o)))
				health, err := client.Check(bounded(t))
				if slices.Contains(strings.Fields(needed), command) {
					mustMention(t, err, "nknown")
					continue
				}
				must(t, err)
				if command == "PUBLISH" || command == "SUBSCRIBE" {
					mustHave(t, health.Masters[0], redlock.FindingNoChannels)
				}
				for _, opt := range []redlock.Option{redlock.WithSlots(1), redlock.WithSlots(2), redlock.WithShared()} {
					l := mustAcquire(t, client, "lock", opt)
					must(t, l.Extend(bounded(t)))
					mustRelease(t, l)
				}
			}
		})
	}
}
