//go:build unix

package main

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/internal/testing/testnet"
	"github.com/quorumlock/quorumlock/redlock"
)

// secret is a password that must never appear in the output.
const secret = "s3cr3t"

// executeWithoutLeak is like execute, but also checks that the output does not contain the secret.
func executeWithoutLeak(t *testing.T, env []string, args ...string) result {
	t.Helper()
	got := execute(env, args...)
	assert.NotContains(t, got.output(), secret, "output of %q", args)
	return got
}

// runPrintingJob returns the arguments of a run whose job prints its environment and its parent's command line.
func runPrintingJob(flags ...string) []string {
	job := []string{"sh", "-c", "env; cat /proc/$$/environ /proc/$PPID/cmdline 2>/dev/null; true"}
	return slices.Concat([]string{"run", "--key", "k", longTTL, "--wait", "0"}, flags, job)
}

// The main check is in executeWithoutLeak. The exit statuses confirm that each command took the intended path.
func TestOutputContainsNoPassword(t *testing.T) {
	c := startMasters(t, 3)
	masterstest.RequireLogin(t, c.masters, "locker", secret)
	bench := []string{"bench", "--count", "1", "--clients", "1", longTTL}

	t.Run("accepted credentials", func(t *testing.T) {
		env := envWith(c.urlsAs("locker:" + secret)...)

		executeWithoutLeak(t, env, runPrintingJob()...).assertExit(t, 0)
		executeWithoutLeak(t, env, "status", "k").assertExit(t, 0)
		executeWithoutLeak(t, env, "status", "k", "--json").assertExit(t, 0)
		executeWithoutLeak(t, env, bench...).assertExit(t, 0)

		executeWithoutLeak(t, env, "doctor") // its status depends on the masters' uptime
	})

	t.Run("rejected credentials", func(t *testing.T) {
		env := envWith(c.urlsAs("nobody:" + secret)...)

		executeWithoutLeak(t, env, runPrintingJob()...).assertExit(t, exitNoQuorum)
		executeWithoutLeak(t, env, "doctor").assertExit(t, exitCritical)
		executeWithoutLeak(t, env, "doctor", "--json").assertExit(t, exitCritical)
		executeWithoutLeak(t, env, "status", "k").assertExit(t, exitNoQuorum)
		executeWithoutLeak(t, env, bench...).assertExit(t, exitNoQuorum)
	})

	t.Run("password file", func(t *testing.T) {
		env := envWith(c.urlsAs("locker")...)
		right, wrong := fileWith(t, secret+"\n"), fileWith(t, "not "+secret)

		executeWithoutLeak(t, env, runPrintingJob("--password-file", right)...).assertExit(t, 0)
		executeWithoutLeak(t, env, runPrintingJob("--password-file", wrong)...).assertExit(t, exitNoQuorum)
	})

	t.Run("URL in the wrong place", func(t *testing.T) {
		// Each prefix could make a parser end the password early.
		prefixes := []string{"", "1#", "1/", "1?", "1@", "1 ", `1"`, "1\\", "1\t", "1%", "é"}
		for _, prefix := range prefixes {
			url := c.urlsAs("locker:" + prefix + secret)[0]

			executeWithoutLeak(t, nil, url).assertExit(t, exitUsage)
			executeWithoutLeak(t, nil, "run", "--key", "k", "--wait", url).assertExit(t, exitUsage)
			executeWithoutLeak(t, nil, "run", "--key", "k", "--ttl="+url).assertExit(t, exitUsage)
			executeWithoutLeak(t, nil, "doctor", url).assertExit(t, exitUsage)
			executeWithoutLeak(t, nil, "doctor", "--"+url).assertExit(t, exitUsage)
			executeWithoutLeak(t, nil, "doctor", "--masters-file", url).assertExit(t, exitUsage)
			executeWithoutLeak(t, c.env(), "run", "--key", "k", "--", url).assertExit(t, exitNotFound)
		}
	})
}

func TestStatusWarnsOfAPasswordOnTheCommandLine(t *testing.T) {
	c := startMasters(t, 1)
	masterstest.RequireLogin(t, c.masters, "locker", secret)

	got := execute(nil, "status", "k", "--masters", c.urlsAs("locker:" + secret)[0])

	got.assertExit(t, 0, "warning: every user of this machine can read a password")
}

func TestRunAndLeadRefuseAPasswordOnTheCommandLine(t *testing.T) {
	addr := testnet.UnusedAddr(t)
	group := "redis://" + addr + "?master_name=m"
	flagsByPlace := map[string][]string{
		"after a user":         {"--masters", "redis://locks:s3cr3t@" + addr},
		"without a user":       {"--masters=valkeys://:s3cr3t@" + addr},
		"for a socket":         {"--masters", "unix://:s3cr3t@" + t.TempDir() + "/socket"},
		"for Sentinels":        {"--masters", "redis://:s3cr3t@" + addr + "?master_name=m"},
		"parameter":            {"--masters", group + "&password=s3cr3t"},
		"overridden parameter": {"--masters", group + "&password=s3cr3t&password="},
		"first of two flags":   {"--masters", "redis://:s3cr3t@" + addr, "--masters", group},
		"last of a list":       {"--masters", "quorum=2," + group + ",redis://:s3cr3t@" + addr},
		"JSON":                 {"--masters", `["` + group + `\u0026password\u003ds3cr3t"]`},
	}
	for place, flags := range flagsByPlace {
		t.Run(place, func(t *testing.T) {
			for _, command := range []string{"run", "lead"} {
				// With a job that exists, a lead that accepted the password would wait forever.
				args := slices.Concat([]string{command, "--key=k"}, flags, []string{"no-such-job"})

				executeWithoutLeak(t, nil, args...).assertExit(t, exitUsage, "password in --masters", "--password-file")
			}
		})
	}
}

func TestRunAcceptsAPasswordAmongTheJobsArguments(t *testing.T) {
	c := startMasters(t, 1)
	masterstest.RequireLogin(t, c.masters, "locker", secret)

	got := execute(nil, "run", "--key=k", longTTL, "--masters", c.urlsAs("locker")[0],
		"--password-file", fileWith(t, secret), "true", "--masters", c.urlsAs("locker:" + secret)[0])

	got.assertSilentExit(t, 0)
}

func TestOutputOmitsThePasswordOfAMalformedURL(t *testing.T) {
	// URLs in which the password looks like another part, and texts that are not URLs.
	urls := []string{
		"redis://user:s3cr3t@127.0.0.1:notaport",
		"redis://user:s3cr3t@[::1",
		"redis://user:s3cr3t%zz@127.0.0.1:1",
		"redis://user:s3cr3t@127.0.0.1:1/notadb",
		"redis://user:s3cr3t@127.0.0.1:1?dial_timeout=s3cr3t",
		"redis://:1#s3cr3t@h",
		"redis://s3cr3t#1@h",
		"http://user:s3cr3t@h",
		"user:s3cr3t@127.0.0.1:1",
		"s3cr3t",
		"redis:user:s3cr3t@h",
		"unix://user:1/s3cr3t@/path",
		"unix://1/s3cr3t@/path",
		"redis://user:1/s3cr3t@h",
		"redis://user:1?s3cr3t@h",
		"redis://user:1?client_name=s3cr3t@h",
		"redis://user:s3cr3t:1",
		"redis://h/s3cr3t",
		"redis://h?db=s3cr3t",
		"unix:///path?db=s3cr3t",
	}
	for _, url := range urls {
		t.Run(url, func(t *testing.T) {
			executeWithoutLeak(t, envWith("redis://127.0.0.1:1", url), runPrintingJob()...).assertExit(t, exitUsage)
			executeWithoutLeak(t, nil, runPrintingJob("--masters", url)...).assertExit(t, exitUsage)
		})
	}

	// In the variable, a comma separates URLs.
	executeWithoutLeak(t, envWith("redis://user:1,s3cr3t@h"), runPrintingJob()...).assertExit(t, exitUsage)
}

// Some proxies do not know AUTH. Like any server, they repeat the arguments of an unknown command.
func TestOutputOmitsAPasswordThatAServerRepeats(t *testing.T) {
	env := envWith("redis://user:" + secret + "@" + testnet.Serve(t, testnet.RepeatCommands))

	lines := []string{
		"run --key k --wait 0 true",
		"run --key k --wait 1ms true",
		"status k",
		"status k --json",
		"doctor",
		"doctor --json",
		"bench",
	}
	for _, args := range lines {
		t.Run(args, func(t *testing.T) {
			got := executeWithoutLeak(t, env, strings.Fields(args)...)

			assert.Contains(t, got.output(), "unknown command `auth`")
		})
	}
}

func TestCommandsConnectWithTLS(t *testing.T) {
	c := startMasters(t, 3)
	cert, key := testnet.Certificate(t)
	var urls []string
	for _, master := range c.masters {
		// A handshake can exceed the default dial timeout on a busy machine.
		urls = append(urls, "rediss://"+startTLSProxy(t, master.Addr(), cert, key)+"?dial_timeout=1m")
	}
	env := envWith(urls...)
	tlsFlags := []string{"--tls-ca", cert, "--tls-cert", cert, "--tls-key", key}
	args := slices.Concat([]string{"run", "--key", "k", longTTL, "--wait", "0"}, tlsFlags, []string{"echo", "started"})

	// One certificate serves as the authority, and identifies both the server and the client.
	execute(env, args...).assertExit(t, 0, "started")
	execute(env, append([]string{"status", "k"}, tlsFlags...)...).assertExit(t, 0, "free on 3 of 3")

	// The server's certificate is not trusted.
	execute(env, "run", "--key", "k", longTTL, "--wait", "0", "echo", "started").
		assertExit(t, exitNoQuorum, "certificate")
	execute(env, "doctor").assertExit(t, exitCritical, "certificate", "-> check --tls-ca")

	// The client certificate is missing.
	execute(env, "doctor", "--tls-ca", cert).assertExit(t, exitCritical, "certificate")

	// The URLs do not use TLS.
	execute(c.env(), args...).assertExit(t, exitUsage, "need a rediss:// URL")
}

// Some providers leave plain text unanswered, so a missing rediss:// looks like a firewall.
func TestAdviceForASilentMasterMentionsTLS(t *testing.T) {
	assert.Contains(t, advice[redlock.FindingNoAnswer], "rediss://")
}

func TestDoctorPlansAMoveBetweenPlainAndTLSMasters(t *testing.T) {
	c := startMasters(t, 2)
	cert, key := testnet.Certificate(t)
	plain := "valkey://" + c.masters[0].Addr()
	encrypted := "valkeys://" + startTLSProxy(t, c.masters[1].Addr(), cert, key) + "?dial_timeout=1m"
	plan := func(from, to string) result {
		return execute(envWith(from), "doctor", "--to", to, "--tls-ca", cert, "--tls-cert", cert, "--tls-key", key)
	}

	assert.Contains(t, plan(plain, encrypted).output(), "Step 1")
	assert.Contains(t, plan(encrypted, plain).output(), "Step 1")
	plan(plain, plain).assertExit(t, exitUsage, "need a rediss:// URL")
}

func TestOutputOmitsThePasswordOfAMisplacedURL(t *testing.T) {
	t.Chdir(t.TempDir())
	addr := testnet.Serve(t, testnet.RepeatCommands)
	lines := []string{
		"URL", "help URL", "completion URL", "doctor URL", "doctor MASTERS=URL", "doctor -URL", "doctor --URL",
		"doctor --masters URL", "doctor --masters URL,URL", "doctor --to URL", "list --masters=URL",
		"doctor --masters-file URL", "doctor --to-file URL", "doctor --password-file URL", "doctor --tls-ca URL",
		"read --token 1 URL", "doctor --ttl URL", "doctor --quorum=URL", "run --key k --wait URL true", "revoke k --token URL",
		"doctor --json=URL", "__complete run --ttl URL x",
	}
	for _, url := range testnet.URLsWithPassword(addr, secret) {
		for _, line := range lines {
			args := strings.Fields(strings.ReplaceAll(line, "URL", url))
			var got atomic.Pointer[result]

			go func() { got.Store(new(execute(envWith("redis://"+addr), args...))) }()

			testenv.Eventually(t, line+" exits", func() bool { return got.Load() != nil })
			assert.NotEmpty(t, got.Load().output(), line)
			assert.NotContains(t, got.Load().output(), secret, line)
		}
	}
}

// The name ends in the reserved suffix, so that each command quotes it in an error.
func TestErrorsQuoteALockNameThatResemblesAURL(t *testing.T) {
	const name = "job:report@2027-01-02T03:00:fence"
	env := envWith("redis://" + testnet.UnusedAddr(t))

	for _, line := range []string{"run --key NAME -- echo id=NAME", "lead --key=NAME true", "status NAME", "revoke --key NAME", "doctor --key NAME"} {
		assert.Contains(t, execute(env, strings.Fields(strings.ReplaceAll(line, "NAME", name))...).stderr, name, line)

		url := "redis://user:" + secret + "@host/0:fence"
		assert.NotContains(t, execute(env, strings.Fields(strings.ReplaceAll(line, "NAME", url))...).stderr, secret, line)
	}
}

// startTLSProxy forwards TLS connections to a master. Both sides must show a certificate.
func startTLSProxy(t *testing.T, addr, cert, key string) string {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(cert, key)
	require.NoError(t, err)
	pool := x509.NewCertPool()
	pool.AddCert(pair.Leaf)
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{
		Certificates: []tls.Certificate{pair}, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert,
	})
	require.NoError(t, err)
	testnet.ServeOn(t, l, testnet.RelayTo(addr))
	return l.Addr().String()
}

// The client connects through a TLS proxy, which accepts only the new certificate, and then through link, which lets
// the test close its connections. The master accepts only the new password.
func TestNewConnectionReadsRenewedFiles(t *testing.T) {
	c := startMasters(t, 1)
	masterstest.RequireLogin(t, c.masters, "locker", "new")
	link, err := proxy.New(c.masters[0].Addr())
	require.NoError(t, err)
	defer link.Close()
	oldCert, oldKey := testnet.Certificate(t)
	cert, key := testnet.Certificate(t)
	addr := startTLSProxy(t, link.Addr(), cert, key)

	flags := masterFlags{file: fileWith(t, "rediss://locker:old@"+addr), ca: oldCert, cert: oldCert, key: oldKey}
	clients, err := flags.dial()
	require.NoError(t, err)
	defer clients.close()
	require.Error(t, clients[0].Ping(bounded(t)).Err(), "the old files must be rejected")

	// The same client connects once the files are renewed.
	require.NoError(t, os.Rename(cert, flags.cert))
	require.NoError(t, os.Rename(key, flags.key))
	require.NoError(t, os.WriteFile(flags.file, []byte("rediss://locker:new@"+addr), 0o600))
	require.NoError(t, clients[0].Ping(bounded(t)).Err())

	// If the files become unusable, it keeps their last valid contents.
	require.NoError(t, os.Remove(flags.key))
	require.NoError(t, os.WriteFile(flags.file, nil, 0o600))
	link.Redirect(c.masters[0].Addr()) // closes the open connections
	eventually(t, "the client reconnects", func() bool { return clients[0].Ping(bounded(t)).Err() == nil })
}
