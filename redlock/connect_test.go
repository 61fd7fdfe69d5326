package redlock_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/internal/testing/testnet"
	"github.com/quorumlock/quorumlock/redlock"
)

func TestConnectReachesMastersThroughTLSAndUnixSockets(t *testing.T) {
	c := startMasters(t, 5)
	addrs := c.addrs()
	pair, err := tls.LoadX509KeyPair(testnet.Certificate(t))
	require.NoError(t, err)
	urls := []string{
		urlThroughTLS(t, addrs[0], pair),
		urlThroughUnixSocket(t, addrs[1]),
		urlThroughTLS(t, addrs[2], pair),
		urlThroughUnixSocket(t, addrs[3]),
		urlThroughTLS(t, addrs[4], pair),
	}

	client, err := connect(t, urls)

	require.NoError(t, err)
	acquireExtendRelease(t, client, "lock")
	c.awaitFree()
	require.NoError(t, client.Close())
}

// urlThroughTLS starts a TLS relay to addr, and returns its URL.
func urlThroughTLS(t *testing.T, addr string, pair tls.Certificate) string {
	t.Helper()
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{pair}})
	require.NoError(t, err)
	testnet.ServeOn(t, l, testnet.RelayTo(addr))
	return "rediss://" + l.Addr().String() + "?skip_verify=true"
}

// urlThroughUnixSocket starts a relay from a Unix socket to addr, and returns its URL.
func urlThroughUnixSocket(t *testing.T, addr string) string {
	t.Helper()
	path := testnet.SocketPath(t)
	l, err := net.Listen("unix", path)
	require.NoError(t, err)
	testnet.ServeOn(t, l, testnet.RelayTo(addr))
	return "unix://" + path
}

func TestNewAcceptsEveryKindOfClientForOneServer(t *testing.T) {
	addrs := startMasters(t, 5).addrs()
	universal := redis.NewUniversalClient(&redis.UniversalOptions{Addrs: addrs[:1]})
	t.Cleanup(func() { universal.Close() })
	clients := list(
		universal,
		struct{ redis.UniversalClient }{open(t, redis.Options{Addr: addrs[1]})}, // an unknown type
		open(t, redis.Options{Addr: addrs[2], PoolSize: 1, MaxActiveConns: 1}),
		open(t, redis.Options{Addr: addrs[3], Protocol: 2}),
		open(t, redis.Options{Addr: addrs[4], PoolSize: 1, DB: 7}),
	)
	client := newClient(t, clients, redlock.WithQuorum(5)) // so that every client must work

	_, err := client.Check(bounded(t))
	require.NoError(t, err)

	// Twenty callers compete for two locks, which even the pools of one connection must support.
	var callers sync.WaitGroup
	for i := range 20 {
		callers.Go(func() {
			extend := func(ctx context.Context, l *redlock.Lock) error { return l.Extend(ctx) }
			assert.NoError(t, client.Do(bounded(t), fmt.Sprint("lock ", i%2), extend))
		})
	}
	callers.Wait()
}

// enableMasterTLS opens an additional TLS port on a master, and returns its address.
func enableMasterTLS(t *testing.T, c *cluster, master int) string {
	t.Helper()
	// Since Redis 7.2, a server built without TLS accepts the TLS settings and then crashes. So
	// probe with another process, which exits at once because it lacks either TLS or a certificate.
	probe := exec.CommandContext(bounded(t), testenv.RedisServer(t),
		"--port", "0", "--unixsocket", "socket", "--tls-replication", "yes")
	probe.Dir = t.TempDir()
	out, _ := probe.CombinedOutput() // always fails
	if bytes.Contains(out, []byte("Bad directive")) || bytes.Contains(out, []byte("Failed finding TLS support")) {
		testenv.Missing(t, "the server was built without TLS")
	}

	cert, key := testnet.Certificate(t)
	addr := testnet.UnusedAddr(t)
	_, port, err := net.SplitHostPort(addr)
	require.NoError(t, err)
	settings := []string{ // Redis 6.2 takes one at a time
		"tls-cert-file " + cert,
		"tls-key-file " + key,
		"tls-ca-cert-file " + cert,
		"tls-auth-clients no",
		"tls-port " + port,
	}
	for _, setting := range settings {
		c.run("CONFIG SET "+setting, master)
	}
	return addr
}

func TestConnectFindsAWrongUseOfTLS(t *testing.T) {
	t.Parallel()
	c := startServers(t, 1)
	plain, encrypted := c.masters[0].Addr(), enableMasterTLS(t, c, 0)
	client, err := connect(t, []string{"rediss://" + encrypted + "?skip_verify=true"})
	require.NoError(t, err)
	require.NoError(t, client.Close())
	c.run("CONFIG SET requirepass secret")

	tests := map[string]struct {
		url  string
		want redlock.FindingCode
	}{
		"unexpected TLS":        {url: "rediss://" + plain, want: redlock.FindingExpectsNoTLS},
		"with a dial timeout":   {url: "rediss://" + plain + "?dial_timeout=1s", want: redlock.FindingExpectsNoTLS},
		"missing TLS":           {url: "redis://" + encrypted, want: redlock.FindingExpectsTLS},
		"untrusted certificate": {url: "rediss://" + encrypted, want: redlock.FindingCertificate},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			// The call needs a timeout, because the plain port never answers a TLS handshake.
			_, err := connect(t, []string{test.url}, redlock.WithMasterTimeout(2*time.Second))

			requireFinding(t, err, redlock.ErrNoQuorum, test.want)
		})
	}
}

func TestConnectFindsWhyAMasterCannotBeReached(t *testing.T) {
	c := startMasters(t, 1)
	plain := c.masters[0].Addr()
	masterstest.RequireLogin(t, c.masters, "default", "secret")
	garbage := testnet.Serve(t, func(conn net.Conn) { // writes first, so that a TLS probe fails too
		io.WriteString(conn, strings.Repeat("\x00\xff\r\n", 10))
		io.Copy(io.Discard, conn)
	})

	tests := map[string]struct {
		url  string
		want redlock.FindingCode
	}{
		"no password":    {url: "redis://" + plain, want: redlock.FindingLogin},
		"wrong password": {url: "redis://:wrong@" + plain, want: redlock.FindingLogin},
		"closed port":    {url: "redis://" + testnet.UnusedAddr(t), want: redlock.FindingRefused},
		"missing socket": {url: "unix:///no/such/socket", want: redlock.FindingRefused},
		"not Redis":      {url: "redis://" + garbage, want: redlock.FindingUnreachable},
		// Package testenv keeps DNS queries from leaving the machine.
		"unknown host": {url: "redis://no-such-host.invalid", want: redlock.FindingUnknownHost},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := connect(t, []string{test.url})

			requireFinding(t, err, redlock.ErrNoQuorum, test.want)
		})
	}
}

// documentedCommands returns the command permissions among the manual's ACL rules, each preceded by a space.
func documentedCommands(t *testing.T) (rules string) {
	t.Helper()
	for word := range strings.FieldsSeq(masterstest.DocumentedACL) {
		if strings.HasPrefix(word, "+") {
			rules += " " + word
		}
	}
	return rules
}

func TestLockNeedsOnlyThePermissionsInTheManual(t *testing.T) {
	c := startServers(t, 5)
	c.run("ACL SETUSER locks reset resetchannels on >secret ~order* ~{order}* &quorumlock:*" + documentedCommands(t))
	// The waiter does not poll, so it relies on the permission to subscribe to releases.
	holder, waiter := c.connectAs("locks:secret", neverPolls), c.connectAs("locks:secret", neverPolls)

	l := mustAcquire(t, holder, "order")
	require.NoError(t, l.Extend(bounded(t)))
	next := acquireAsync(bounded(t), waiter.Acquire, "order")
	c.awaitWaiters("order", 1)
	mustRelease(t, l)
	mustRelease(t, awaitGrant(t, next))

	_, err := holder.TryAcquire(bounded(t), "invoice")
	assert.True(t, redis.HasErrorPrefix(err, "NOPERM"), "want NOPERM for a name outside the ACL, got %v", err)
}

func TestConnectNamesTheMissingPermissions(t *testing.T) {
	c := startServers(t, 3)
	// Without EVAL, the check cannot try the commands inside the script, so it suggests all of them.
	const all = "+eval +evalsha +get +mget +set +del +pexpire +pttl +time"
	tests := []struct {
		rules      string // ACL rules that take permissions away
		wantDenied string // the commands that the error must report as denied
		wantAdvice string // the ACL rules that the error must suggest
		opts       []redlock.Option
	}{
		{rules: "-eval", wantDenied: "EVAL", wantAdvice: all},
		{rules: "-evalsha", wantDenied: "EVALSHA", wantAdvice: "+evalsha"},
		{rules: "-@scripting", wantDenied: "EVAL, EVALSHA", wantAdvice: all},
		{rules: "-@scripting resetkeys ~order*", wantDenied: "EVAL, EVALSHA", wantAdvice: all},
		{rules: "-get", wantDenied: "GET", wantAdvice: "+get"},
		{rules: "-set", wantDenied: "SET", wantAdvice: "+set"},
		{rules: "-del", wantDenied: "DEL", wantAdvice: "+del"},
		{rules: "-pexpire -pttl", wantDenied: "PEXPIRE", wantAdvice: "+pexpire"},
		{rules: "-time", wantDenied: "TIME", wantAdvice: "+time"},
		{rules: "-time resetkeys ~order*", wantDenied: "TIME", wantAdvice: "+time"},
		{rules: "-info", wantDenied: "INFO", wantAdvice: "+info", opts: []redlock.Option{redlock.WithRejoinDelay(long)}},
	}
	for _, test := range tests {
		t.Run(test.rules, func(t *testing.T) {
			c := c.forTest(t)
			c.run("ACL SETUSER locks reset on >secret ~*" + documentedCommands(t) + " " + test.rules)

			_, err := connect(t, c.urls("locks:secret"), test.opts...)

			requireFinding(t, err, redlock.ErrUnfit, redlock.FindingMissingRights)
			require.ErrorContains(t, err, "cannot run "+test.wantDenied+", which")
			require.ErrorContains(t, err, `"ACL SETUSER <user> `+test.wantAdvice+`"`)

			// Following the advice fixes the problem.
			c.run("ACL SETUSER locks " + test.wantAdvice)
			client, err := connect(t, c.urls("locks:secret"))
			require.NoError(t, err)
			require.NoError(t, client.Close())
		})
	}

	c.assertNoLockKeys()
}

// An operator may revoke a permission after Connect has checked it.
func TestEveryCallReportsAMissingPermission(t *testing.T) {
	c := startServers(t, 3)
	c.run("ACL SETUSER locks reset on >secret ~*" + documentedCommands(t))
	client := c.connectAs("locks:secret")

	commands := []string{"time", "pexpire", "set", "del", "evalsha"}
	for _, command := range commands {
		t.Run(command, func(t *testing.T) {
			c := c.forTest(t)
			l := mustAcquire(t, client, "lock")
			c.awaitAcquire("lock")
			c.run("ACL SETUSER locks -" + command)

			_, acquireErr := client.TryAcquire(bounded(t), "another lock")
			extendErr := l.Extend(bounded(t))
			releaseErr := l.Release(bounded(t))

			assert.Error(t, errors.Join(acquireErr, extendErr, releaseErr), "at least one call must fail")
			for _, err := range []error{acquireErr, extendErr, releaseErr} {
				if err != nil { // not every call needs every command
					require.ErrorContains(t, err, "denies this user a permission")
				}
			}

			// Clean up for the next subtest.
			c.run("ACL SETUSER locks +" + command)
			l.Release(bounded(t)) // fails if the first release has succeeded
			c.run("FLUSHALL")
		})
	}
}

// Acquire usually retries until its context is done, but retrying cannot fix a password.
func TestAcquireReturnsIfTheMastersRefuseThePassword(t *testing.T) {
	c := startMasters(t, 3)
	masterstest.RequireLogin(t, c.masters, "default", "secret")
	tests := map[string]struct{ password, wantAdvice string }{
		"no password":    {password: "", wantAdvice: "this client has none; set one"},
		"wrong password": {password: "wrong", wantAdvice: "username or password; correct them"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			var clients []redis.UniversalClient
			for _, addr := range c.addrs() {
				clients = append(clients, open(t, redis.Options{Addr: addr, Password: test.password}))
			}

			_, err := newClient(t, clients).Acquire(bounded(t), "lock")

			requireOnlyError(t, err, redlock.ErrNoQuorum)
			require.ErrorContains(t, err, test.wantAdvice)
		})
	}
}

func TestConnectClosesItsConnections(t *testing.T) {
	var relays []*relay
	var urls []string
	for _, master := range startMasters(t, 5).masters {
		r := startRelay(t, master.Addr)
		relays, urls = append(relays, r), append(urls, "redis://"+r.addr)
	}
	allClosed := func() bool { return !slices.ContainsFunc(relays, func(r *relay) bool { return r.connections() > 0 }) }

	client, err := connect(t, urls)
	require.NoError(t, err)
	mustRelease(t, mustAcquire(t, client, "lock"))
	assert.False(t, allClosed(), "no connections were opened")

	require.NoError(t, client.Close())
	require.NoError(t, client.Close(), "Close must be idempotent")
	eventually(t, "the connections are closed", allClosed)

	_, err = connect(t, append(urls, urls[0])) // the duplicate is found only after connecting
	require.ErrorIs(t, err, redlock.ErrUnfit)
	eventually(t, "the connections are closed", allClosed)
}
