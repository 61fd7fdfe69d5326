//go:build long && unix

package main

import (
	"context"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testnet"
	"github.com/quorumlock/quorumlock/redlock"
)

// startProtected starts a server in protected mode. It returns the server's own address, and one
// that relays connections from 127.0.0.2, which Redis 7.0 takes for another machine.
func startProtected(t *testing.T, settings string, flags ...string) (local, remote string) {
	t.Helper()
	const otherMachine = "127.0.0.2"
	testnet.NeedLoopback(t, otherMachine)
	local = startConfigured(t, "protected-mode yes\n"+settings, flags...)
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(otherMachine)}}

	conn, err := dialer.Dial("tcp", local)
	require.NoError(t, err)
	defer conn.Close()
	io.WriteString(conn, "PING\r\n")
	reply := make([]byte, len("+PONG"))
	_, err = io.ReadFull(conn, reply)
	require.NoError(t, err)
	if string(reply) == "+PONG" {
		t.Skip("this version of Redis does not apply protected mode to " + otherMachine)
	}

	return local, testnet.Serve(t, func(client net.Conn) {
		server, err := dialer.Dial("tcp", local)
		if err != nil {
			return
		}
		go func() {
			io.Copy(server, client)
			server.Close()
		}()
		io.Copy(client, server)
	})
}

// masterCommands has one command line for each way in which a subcommand reaches the masters.
var masterCommands = []string{
	"doctor", "doctor --json", "run --key k --wait 0 true", "status k", "status k --json", "list",
}

func TestCommandsNameProtectedMode(t *testing.T) {
	t.Parallel()
	local, remote := startProtected(t, "")

	for _, url := range []string{"redis://" + remote, "redis://:" + secret + "@" + remote + "/1"} {
		for _, command := range masterCommands {
			got := executeWithoutLeak(t, envWith(url), strings.Fields(command)...)

			assert.NotZero(t, got.status, got.String())
			assert.Contains(t, got.output(), "is in protected mode", got.String())
		}
	}
	doctor := executeDoctor(envWith(remote), "--json")
	doctor.assertExit(t, exitCritical)
	assert.Equal(t, []string{protectedAdvice}, remediesFor(t, doctor, redlock.FindingUnreachable))

	// The remedy works.
	admin := redis.NewClient(&redis.Options{Addr: local})
	defer admin.Close()
	require.NoError(t, admin.ACLSetUser(bounded(t), "default", ">"+secret).Err())
	execute(envWith("redis://:"+secret+"@"+remote), "run", "--key=k", "true").assertExit(t, 0)
}

func TestClientNamesProtectedMode(t *testing.T) {
	t.Parallel()
	_, remote := startProtected(t, "")
	open := func(t *testing.T, master redis.UniversalClient) *redlock.Client {
		t.Cleanup(func() { master.Close() })
		locks, err := redlock.New([]redis.UniversalClient{master}, withLongTimeout(time.Minute)...)
		require.NoError(t, err)
		t.Cleanup(func() { locks.Close() })
		return locks
	}
	plain := func(t *testing.T) *redlock.Client { return open(t, redis.NewClient(&redis.Options{Addr: remote})) }

	calls := map[string]func(*testing.T, context.Context) error{
		"Connect": func(_ *testing.T, ctx context.Context) error {
			_, err := redlock.Connect(ctx, []string{"redis://" + remote}, withLongTimeout(time.Minute)...)
			return err
		},
		"Start": func(t *testing.T, ctx context.Context) error { return plain(t).Start(ctx) },
		"Check": func(t *testing.T, ctx context.Context) error {
			_, err := plain(t).Check(ctx)
			return err
		},
		"TryAcquire without Start": func(t *testing.T, ctx context.Context) error {
			_, err := plain(t).TryAcquire(ctx, "k")
			return err
		},
		"Start with a cluster client": func(t *testing.T, ctx context.Context) error {
			return open(t, redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{remote}})).Start(ctx)
		},
	}
	for name, call := range calls {
		t.Run(name, func(t *testing.T) {
			err := call(t, bounded(t))

			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			assert.ErrorContains(t, err, "is in protected mode")
		})
	}
}

func TestCommandsNameProtectedModeInASentinelGroup(t *testing.T) {
	t.Parallel()
	_, master := startProtected(t, "")
	local, remote := startProtected(t, "sentinel monitor main "+hostAndPort(master)+" 2", "--sentinel")

	tests := []struct{ name, sentinel, cause, advice string }{
		{name: "master", sentinel: local, cause: "is in protected mode", advice: protectedGroupAdvice},
		{name: "Sentinel", sentinel: remote, cause: "this Sentinel is in protected mode", advice: protectedSentinelAdvice},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			env := envWith("redis://" + tt.sentinel + "?master_name=main")

			executeDoctor(env).assertExit(t, exitCritical, tt.cause, tt.advice)
			execute(env, "run", "--key=k", "--wait=0", "true").assertExit(t, exitNoQuorum, tt.cause)
		})
	}
}

func TestDoctorGivesNoACLAdviceForARenamedCommand(t *testing.T) {
	t.Parallel()
	codes := map[string]redlock.FindingCode{
		"PEXPIRE":   redlock.FindingMissingRights,
		"TIME":      redlock.FindingMissingRights,
		"MGET":      redlock.FindingFewRights,
		"INFO":      redlock.FindingNoInfo,
		"PUBLISH":   redlock.FindingNoChannels,
		"SUBSCRIBE": redlock.FindingNoChannels,
		"SELECT":    redlock.FindingUnreachable,
	}
	for command, code := range codes {
		t.Run(command, func(t *testing.T) {
			addr := startConfigured(t, "rename-command "+command+" other")

			got := executeDoctor(envWith("redis://"+addr+"/1"), "--json")

			assert.Equal(t, []string{renamedAdvice}, remediesFor(t, got, code), got.String())
			assert.NotContains(t, got.stdout, "ACL")
		})
	}
}

func TestDoctorSeparatesARenamedCommandFromADeniedOne(t *testing.T) {
	t.Parallel()
	addr := startConfigured(t, "rename-command PEXPIRE other\nuser locks on >password ~* +@all -del")

	got := executeDoctor(envWith("redis://locks:password@"+addr), "--json")

	got.assertExit(t, exitCritical, "has renamed or disabled PEXPIRE, which", "this user cannot run DEL, which")
	assert.Equal(t, []string{renamedAdvice, advice[redlock.FindingMissingRights]},
		remediesFor(t, got, redlock.FindingMissingRights))
}

// remediesFor returns the advice for each of the first master's findings that has this code.
func remediesFor(t *testing.T, doctor result, code redlock.FindingCode) (remedies []string) {
	t.Helper()
	for _, f := range decodeJSON[report](t, doctor).Masters[0].Findings {
		if f.Code == code {
			remedies = append(remedies, f.Advice)
		}
	}
	return remedies
}

func TestCommandsMentionTheColonThatAPasswordLacks(t *testing.T) {
	t.Parallel()
	master := startConfigured(t, "requirepass "+secret)
	sentinel := startConfigured(t, "requirepass "+secret+"\nsentinel monitor main "+hostAndPort(master)+" 2", "--sentinel")

	for _, address := range []string{master, sentinel + "?master_name=main"} {
		for _, command := range slices.Concat(masterCommands, []string{"doctor --to-quorum 1"}) {
			got := executeWithoutLeak(t, envWith("redis://"+secret+"@"+address), strings.Fields(command)...)

			assert.NotZero(t, got.status, got.String())
			assert.Contains(t, got.output(), ":PASSWORD@host", got.String())
		}
	}
}

func TestDoctorHidesOnlyAUserNameThatMayBeAPassword(t *testing.T) {
	t.Parallel()
	locked := startConfigured(t, "requirepass "+secret+"\nuser locks on >password ~* +@all")
	open, other, down := startConfigured(t, ""), startConfigured(t, ""), testnet.UnusedAddr(t)

	tests := []struct {
		name, user, from string
		flags            []string
		wantUser         string
	}{
		{name: "failed login", user: secret, from: locked, wantUser: "USER"},
		{name: "master that is down", user: secret, from: down, wantUser: "USER"},
		{name: "no login needed", user: "locks", from: other, wantUser: "locks"},
		{name: "wrong password in the URL", user: "locks:wrong", from: locked, wantUser: "locks"},
		{
			name: "password file", user: "locks", from: locked, wantUser: "locks",
			flags: []string{"--password-file", fileWith(t, "password")},
		},
		{
			name: "wrong password file", user: "locks", from: locked, wantUser: "locks",
			flags: []string{"--password-file", fileWith(t, "wrong")},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			env := envWith("redis://" + tt.user + "@" + tt.from)
			for _, format := range []string{"--json=false", "--json"} {
				args := append([]string{"doctor", format, "--to", "redis://" + tt.user + "@" + open}, tt.flags...)

				got := executeWithoutLeak(t, env, args...)

				assert.Contains(t, got.stdout, "redis://"+tt.wantUser+"@"+tt.from)
				assert.Contains(t, got.stdout, "redis://"+tt.wantUser+"@"+open)
			}
		})
	}
}

func TestCommandsNameARenamedCommandInsteadOfAPermission(t *testing.T) {
	t.Parallel()
	other := "redis://" + startConfigured(t, "")
	uses := map[string][]string{
		"pttl":     {"status", "k"},
		"getrange": {"list"},
		"scan":     {"doctor", "--to", other},
	}
	for command, args := range uses {
		t.Run(command, func(t *testing.T) {
			addr := startConfigured(t, "rename-command "+command+" other")
			client := redis.NewClient(&redis.Options{Addr: addr})
			defer client.Close()
			require.NoError(t, client.Set(bounded(t), "k", "holder", time.Hour).Err())

			got := execute(envWith("redis://"+addr), args...)

			assert.Contains(t, strings.ToLower(got.stdout), command, got.String())
			assert.NotContains(t, got.stdout, "+"+command)
		})
	}
}
