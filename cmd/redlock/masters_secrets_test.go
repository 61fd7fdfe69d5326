//go:build unix

package main

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/chaos/live/proxy"
	"github.com/quorumlock/quorumlock/internal/testenv/testnet"
)

const secret = "s3cr3t"

func TestOutputContainsNoPassword(t *testing.T) {
	c := startMasters(t, 3)
	masterstest.RequireLogin(t, c.masters, "locker", secret)
	good, wrong := envWith(c.urls("locker:"+secret)...), envWith(c.urls("nobody:"+secret)...)
	file := filepath.Join(t.TempDir(), "password")
	must(t, os.WriteFile(file, []byte(secret+"\n"), 0o600))
	printSecrets := []string{"sh", "-c", "env; cat /proc/$$/environ /proc/$PPID/cmdline 2>/dev/null; true"}
	check := func(status int, env []string, args ...string) {
		t.Helper()
		got := execute(env, args...)
		if strings.Contains(got.stdout+got.stderr, secret) {
			t.Errorf("%q prints the password: %v", args, got)
		}
		if status >= 0 {
			got.assertExit(t, status)
		}
	}
	run := func(args ...string) []string {
		return append(append([]string{"run", "--key", "k", longTTL, "--wait", "0"}, args...), printSecrets...)
	}
	check(0, good, run()...)
	check(0, envWith(c.urls("locker")...), run("--password-file", file)...)
	must(t, os.WriteFile(file, []byte("not "+secret), 0o600))
	check(exitNoQuorum, envWith(c.urls("locker")...), run("--password-file", file)...)
	check(exitNoQuorum, wrong, run()...)
	check(-1, good, "doctor")
	check(exitCritical, wrong, "doctor")
	check(exitCritical, wrong, "doctor", "--json")
	check(0, good, "status", "k")
	check(0, good, "status", "k", "--json")
	check(exitNoQuorum, wrong, "status", "k")
	check(0, good, "bench", "--count", "1", "--clients", "1", longTTL)
	check(exitNoQuorum, wrong, "bench", "--count", "1", "--clients", "1", longTTL)
	got := execute(nil, "status", "k", "--masters", c.urls("locker:" + secret)[0])
	got.assertExit(t, 0, "warning: every user of this machine can read a password")

	// URLs in which the password looks like another part, and texts that are not URLs.
	for _, url := range []string{
		"redis://user:s3cr3t@127.0.0.1:notaport", "redis://user:s3cr3t@[::1", "redis://user:s3cr3t%zz@127.0.0.1:1",
		"redis://user:s3cr3t@127.0.0.1:1/notadb", "redis://user:s3cr3t@127.0.0.1:1?dial_timeout=s3cr3t", "redis://:1#s3cr3t@h",
		"redis://s3cr3t#1@h", "http://user:s3cr3t@h", "user:s3cr3t@127.0.0.1:1", "s3cr3t", "redis:user:s3cr3t@h",
		"unix://user:1/s3cr3t@/path", "unix://1/s3cr3t@/path", "redis://user:1/s3cr3t@h", "redis://user:1?s3cr3t@h",
		"redis://user:1?client_name=s3cr3t@h", "redis://user:s3cr3t:1", "redis://h/s3cr3t", "redis://h?db=s3cr3t", "unix:///path?db=s3cr3t",
	} {
		check(exitUsage, envWith("redis://127.0.0.1:1", url), run()...)
		check(exitUsage, nil, run("--masters", url)...)
	}
	check(exitUsage, envWith("redis://user:1,s3cr3t@h"), run()...) // a comma separates URLs in the variable
	for _, before := range []string{"", "1#", "1/", "1?", "1@", "1 ", `1"`, "1\\", "1\t", "1%", "é"} {
		url := c.urls("locker:" + before + secret)[0]
		check(exitUsage, nil, url)
		check(exitUsage, nil, "run", "--key", "k", "--wait", url)
		check(exitUsage, nil, "run", "--key", "k", "--ttl="+url)
		check(exitUsage, nil, "doctor", url)
		check(exitUsage, nil, "doctor", "--"+url)
		check(exitUsage, nil, "doctor", "--masters-file", url)
		check(exitNotFound, envWith(c.urls("")...), "run", "--key", "k", "--", url)
	}
}

// Some proxies do not know AUTH. Like any server, they repeat the arguments of an unknown command.
func TestOutputOmitsAPasswordThatAServerRepeats(t *testing.T) {
	env := envWith("redis://user:" + secret + "@" + testnet.Serve(t, testnet.RepeatCommands))
	for _, args := range []string{
		"run --key k --wait 0 true", "run --key k --wait 1ms true", "status k", "status k --json", "doctor", "doctor --json", "bench",
	} {
		got := execute(env, strings.Fields(args)...)
		if all := got.stdout + got.stderr; strings.Contains(all, secret) || !strings.Contains(all, "unknown command `auth`") {
			t.Errorf("%s: %v", args, got)
		}
	}
}

func TestCommandsConnectWithTLS(t *testing.T) {
	c := startMasters(t, 3)
	cert, key := testnet.Certificate(t)
	var urls []string
	for _, master := range c.masters {
		urls = append(urls, "rediss://"+startTLSProxy(t, master.Addr(), cert, key)+"?dial_timeout=1m") // for a busy machine
	}
	env := envWith(urls...)
	args := []string{"run", "--key", "k", longTTL, "--wait", "0", "--tls-ca", cert, "--tls-cert", cert, "--tls-key", key, "echo", "started"}
	execute(env, args...).assertExit(t, 0, "started")
	execute(env, append([]string{"status", "k"}, args[6:12]...)...).assertExit(t, 0, "free on 3 of 3")
	execute(env, "run", "--key", "k", longTTL, "--wait", "0", "echo", "started").assertExit(t, exitNoQuorum, "certificate")
	execute(env, "doctor").assertExit(t, exitCritical, "certificate", "-> check --tls-ca")
	execute(env, "doctor", "--tls-ca", cert).assertExit(t, exitCritical, "certificate") // the client certificate is missing
	execute(c.env(), args...).assertExit(t, exitUsage, "need a rediss:// URL")
}

// startTLSProxy forwards TLS connections to a master. Both sides must show a certificate.
func startTLSProxy(t *testing.T, addr, cert, key string) string {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(cert, key)
	must(t, err)
	pool := x509.NewCertPool()
	pool.AddCert(pair.Leaf)
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{
		Certificates: []tls.Certificate{pair}, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert,
	})
	must(t, err)
	testnet.ServeOn(t, l, testnet.RelayTo(addr))
	return l.Addr().String()
}

func TestNewConnectionReadsRenewedFiles(t *testing.T) {
	c := startMasters(t, 1)
	masterstest.RequireLogin(t, c.masters, "locker", "new")
	link, err := proxy.New(c.masters[0].Addr())
	must(t, err)
	defer link.Close()
	oldCert, oldKey := testnet.Certificate(t)
	cert, key := testnet.Certificate(t)
	addr := startTLSProxy(t, link.Addr(), cert, key)
	flags := masterFlags{file: fileWith(t, "rediss://locker:old@"+addr), ca: oldCert, cert: oldCert, key: oldKey}
	clients, err := flags.dial()
	must(t, err)
	defer clients.close()
	if clients[0].Ping(bounded(t)).Err() == nil {
		t.Fatal("the old files work")
	}
	must(t, os.Rename(cert, oldCert))
	must(t, os.Rename(key, oldKey))
	must(t, os.WriteFile(flags.file, []byte("rediss://locker:new@"+addr), 0o600))
	must(t, clients[0].Ping(bounded(t)).Err())

	must(t, os.Remove(oldKey))
	must(t, os.WriteFile(flags.file, nil, 0o600))
	link.Redirect(c.masters[0].Addr()) // ends the open connections
	eventually(t, "the last good files count", func() bool { return clients[0].Ping(bounded(t)).Err() == nil })
}
