package redlock_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/internal/testenv/testnet"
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

// documentedACL returns the ACL rules that docs/operate/masters.md recommends.
func documentedACL(t *testing.T) string {
	return testenv.ReadPage(t, "../docs/operate/masters.md").Find(`    user locks (.*)`)
}

// documentedCommands returns the command permissions among those rules, each preceded by a space.
func documentedCommands(t *testing.T) (rules string) {
	t.Helper()
	for _, word := range strings.Fields(documentedACL(t)) {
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

// secrets holds the parts of the passwords in these tests. One is numeric, so that it can be
// mistaken for a port or a database number. It has five digits and is below the ephemeral port
// range, so it never matches a real port in an error message.
var secrets = []string{"s3cr3t", "14711"}

// assertHidesSecrets checks that neither err nor any error that it wraps contains a secret.
func assertHidesSecrets(t *testing.T, err error) {
	t.Helper()
	for _, secret := range secrets {
		assert.NotContains(t, fmt.Sprintf("%v %+v %q", err, err, err), secret)
	}

	switch wrapping := err.(type) {
	case interface{ Unwrap() error }:
		if inner := wrapping.Unwrap(); inner != nil {
			assertHidesSecrets(t, inner)
		}
	case interface{ Unwrap() []error }:
		for _, inner := range wrapping.Unwrap() {
			assertHidesSecrets(t, inner)
		}
	}
}

func TestConnectRefusesURLsThatMayShowAPassword(t *testing.T) {
	invalidURLs := []string{
		// An unescaped delimiter moves part of the password out of the credentials.
		"redis://:14711#s3cr3t@127.0.0.1",
		"redis://:14711/s3cr3t@127.0.0.1",
		"redis://:14711?s3cr3t@127.0.0.1",
		"redis://:14711/1?client_name=s3cr3t@127.0.0.1",
		"redis://user:14711?client_name=s3cr3t@127.0.0.1:1",
		"redis://s3cr3t/14711@127.0.0.1",
		"redis://s3cr3t#14711@127.0.0.1",
		"redis://127.0.0.1:1#s3cr3t",
		"rediss://:14711#s3cr3t@127.0.0.1",

		// The address, an escape or the database number is invalid.
		"redis://user:s3cr3t@127.0.0.1:notaport",
		"redis://user:s3cr3t@[::1",
		"redis://user:s3cr3t%zz@127.0.0.1:1",
		"redis://user:s3cr3t@127.0.0.1:1/notadb",
		"redis://user:s3cr3t@127.0.0.1:1/14711/1",
		"redis://127.0.0.1:1/s3cr3t",

		// A parameter is invalid.
		"redis://127.0.0.1:1?dial_timeout=s3cr3t",
		"redis://127.0.0.1:1?s3cr3t=1",
		"redis://127.0.0.1:1?password=s3cr3t",
		"redis://127.0.0.1:1?db=s3cr3t",
		"redis://127.0.0.1:1?protocol=s3cr3t",
		"redis://127.0.0.1:1?dial_timeout=%s3cr3t",

		// The @ is missing, or two URLs are joined.
		"redis://user:s3cr3t:14711",
		"redis://user:s3cr3t%40127.0.0.1:14711",
		"redis://user:s3cr3t",
		"redis://127.0.0.1:1,redis://:14711@s3cr3t@127.0.0.1:2",

		// The scheme or a character is invalid.
		"http://user:s3cr3t@127.0.0.1:1",
		"user:s3cr3t@127.0.0.1:1",
		"://user:s3cr3t@127.0.0.1:1",
		"s3cr3t",
		"",
		"redis:user:s3cr3t@h",
		"redis://user:s3cr3t\x00@127.0.0.1:1",
		"redis://user:s3cr3t@ 127.0.0.1",

		// The same mistakes with a Unix socket.
		"unix://user:14711/s3cr3t@/path",
		"unix://14711/s3cr3t@/path",
		"unix://s3cr3t",
		"unix:///path#s3cr3t",
		"unix:///path?s3cr3t=1",
		"unix:///path?db=s3cr3t",
		"unix:///s3cr3t@/path",
		"unix:s3cr3t",
	}
	for _, url := range invalidURLs {
		t.Run(url, func(t *testing.T) {
			_, err := redlock.ParseURL(url)
			requireOnlyError(t, err, redlock.ErrInvalid)
			assertHidesSecrets(t, err)

			alone := []string{url}
			amongValid := []string{"redis://127.0.0.1:1", url, "redis://127.0.0.1:1"}
			for _, urls := range [][]string{alone, amongValid} {
				_, err := redlock.Connect(bounded(t), urls)
				requireOnlyError(t, err, redlock.ErrInvalid)
				assertHidesSecrets(t, err)
			}
		})
	}
}

// The passwords are not escaped. Every URL fails, because it is malformed, leads to no server, or
// has wrong credentials. Whatever the reason, the error must not quote the password.
func TestConnectHidesPasswordsWithSpecialCharacters(t *testing.T) {
	c, unused := startMasters(t, 1), testnet.UnusedAddr(t)
	forms := []string{
		"redis://user:%s@" + unused,
		"redis://:%s@" + unused + "/15?dial_timeout=1s",
		"rediss://user:%s@" + unused,
		"unix://user:%s@/no/such/socket",
		"redis://user:%s@" + c.masters[0].Addr(),
	}
	specials := []string{
		"", "#", "/", "?", "@", "%", "%zz", ":", "[", "]", " ", "\x00", "\n",
		`"`, ",", ";", "&", "=", "+", "\\", "é", "//", "?db=1#",
	}
	var passwords []string
	for _, s := range specials {
		passwords = append(passwords, "14711"+s+"s3cr3t", "s3cr3t"+s+"14711", s+"s3cr3t", "14711"+s)
	}

	for _, password := range passwords {
		for _, form := range forms {
			url := fmt.Sprintf(form, password)

			client, err := redlock.Connect(bounded(t), []string{url})

			if !assert.Error(t, err, "URL %q", url) {
				client.Close()
				continue
			}
			assertHidesSecrets(t, err)
		}
	}
}

func TestErrorsAndLogsHideThePassword(t *testing.T) {
	other := miniredis.RunT(t)
	other.RequireUserAuth("app", "another")
	addrs := map[string]string{
		"a wrong password":      other.Addr(),
		"no server":             testnet.UnusedAddr(t),
		"an unknown host":       "host.invalid:6379",
		"the master repeats it": testnet.Serve(t, testnet.RepeatCommands),
	}
	for name, addr := range addrs {
		t.Run(name, func(t *testing.T) {
			options, err := redis.ParseURL("redis://app:s3cr3t@" + addr)
			require.NoError(t, err)
			options.DialerRetries, options.DialTimeout = 1, time.Second
			var logs journal
			trace := redlock.LogTrace(logs.logger(slog.LevelDebug))
			client := newClient(t, list(open(t, *options)), redlock.WithTrace(trace))

			_, err = client.TryAcquire(bounded(t), "lock")
			requireOnlyError(t, err, redlock.ErrNoQuorum)
			assertHidesSecrets(t, err)

			health, err := client.Check(bounded(t))
			requireOnlyError(t, err, redlock.ErrNoQuorum)
			assertHidesSecrets(t, err)

			require.NoError(t, client.Close())
			output := fmt.Sprint(logs.next(), health)
			assert.NotContains(t, output, "s3cr3t")
			assert.NotContains(t, output, "app:")
		})
	}
}

func TestLogTraceHidesPasswordsInErrors(t *testing.T) {
	var logs journal
	trace := redlock.LogTrace(logs.logger(slog.LevelDebug))
	messages := []string{
		"dial redis://app:s3cr3t14711@host:1: refused",
		"rediss://:s3cr3t14711@host",
		"x redis://app:14711@s3cr3t14711@host/0 y",
		"ERR Unknown command 'AUTH', With Args Beginning With: 'app' 's3cr3t'\n's3cr3t'",
	}
	for _, text := range messages {
		err := errors.New(text)
		trace.ExtendFailed("lock", err)
		trace.NodeAnswered(redlock.Op(0), "lock", 0, 0, err)
		trace.Refused("lock", err)
		trace.Released("lock", 0, err)
		trace.Lost("lock", err)
	}

	logged := strings.Join(logs.next(), "\n")
	assert.NotContains(t, logged, "s3cr3t")
	assert.NotContains(t, logged, "14711")
	assert.Contains(t, logged, "host", "the rest of the URL must remain")
}

func TestParseURLNamesTheCause(t *testing.T) {
	urlsByMessage := map[string][]string{
		"does not begin with": {"", "h:1", "10.0.0.1:1", "reds://:s3cr3t@h", "redis:/h:1", "redis//h:1"},
		"from 1 to 65535": {
			"redis://h:65536", "redis://h:0", "redis://h:-1", "redis://user:s3cr3t",
			"rediss://:s3cr3t@[::1]:1471100/2",
		},
		"invalid host": {
			"redis://[::1", "redis://a:b:1", "redis://a,b", "redis://${HOST}:1", "redis://<host>:1",
		},
		"a space": {"redis://h:1 first", "redis://h:1\n", "redis://h:1,"},
		"must be percent-encoded": {
			"redis://:s3cr3t/x@h:1", "redis://:14711#@h", "redis://:s3cr3t%@h", "redis://:s3cr3t x@h",
		},
		"database number":             {"redis://h/s3cr3t", "redis://h/1/2"},
		"socket path":                 {"unix://run/redis.sock", "unix://"},
		"unknown name in parameter 2": {"redis://h?db=1&s3cr3t=1", "unix:///s?db=1&=1"},
		"the parameter pool_size": {
			"redis://h?pool_size=s3cr3t", "redis://h?pool_size=-1", "redis://h?pool_size=99999999999",
		},
		"needs rediss://":    {"redis://h?skip_verify=true"},
		"not separated by &": {"redis://h?db=1;protocol=2"},
	}
	for wantMessage, urls := range urlsByMessage {
		for _, url := range urls {
			t.Run(url, func(t *testing.T) {
				_, err := redlock.ParseURL(url)

				requireOnlyError(t, err, redlock.ErrInvalid)
				assertHidesSecrets(t, err)
				require.ErrorContains(t, err, wantMessage)
			})
		}
	}
}

func TestParseURLAcceptsEveryFormOfAnAddress(t *testing.T) {
	addrsByURL := map[string]string{
		"redis://h":             "h:6379",
		"REDIS://h:65535/":      "h:65535",
		"redis://:1":            "localhost:1",
		"redis://u:a@b@[::1]/2": "[::1]:6379",
		"rediss://my_host?skip_verify=true&dial_timeout=1s&": "my_host:6379",
		"unix:/a b?db=1": "/a b",
	}
	for url, want := range addrsByURL {
		t.Run(url, func(t *testing.T) {
			o, err := redlock.ParseURL(url)

			require.NoError(t, err)
			assert.Equal(t, want, o.Addr)
		})
	}
}

func TestParseURLSetsTheOptionsThatALockNeeds(t *testing.T) {
	dialTimeouts := map[string]time.Duration{
		"redis://localhost?max_retries=3":     time.Second,
		"rediss://localhost?dial_timeout=5s":  5 * time.Second,
		"unix:///run/redis.sock":              time.Second,
		"redis://localhost?master_name=locks": time.Second,
	}
	for url, wantDialTimeout := range dialTimeouts {
		t.Run(url, func(t *testing.T) {
			o, err := redlock.ParseURL(url)

			require.NoError(t, err)
			assert.Equal(t, wantDialTimeout, o.DialTimeout)
			assert.Equal(t, 1, o.DialerRetries)
			assert.Equal(t, -1, o.MaxRetries, "retries must be disabled")
			assert.True(t, o.ContextTimeoutEnabled)
		})
	}
}

func TestParseURLTreatsValkeySchemesLikeRedis(t *testing.T) {
	for scheme, wantTLS := range map[string]bool{"valkey": false, "valkeys": true, "VALKEYS": true} {
		for _, rest := range []string{"://:pw@h:1/2", "://h:1/2?master_name=m&password=pw"} {
			o, err := redlock.ParseURL(scheme + rest)

			require.NoError(t, err)
			assert.Equal(t, wantTLS, o.TLSConfig != nil, scheme+rest)
			assert.Equal(t, "pw", o.Password, scheme+rest)
		}
	}
}

// The test creates no client, because go-redis really allocates a huge pool.
func TestParseURLRefusesOnlySizesThatWouldPanic(t *testing.T) {
	const huge = "=9223372036854775807"
	refuses := func(query string) bool {
		return errors.Is(errorOf(redlock.ParseURL("redis://h?"+query)), redlock.ErrInvalid)
	}

	for _, name := range []string{"min_idle_conns", "max_idle_conns", "max_active_conns"} {
		assert.True(t, refuses(name+"=-3000000000"), name)
		assert.True(t, refuses(name+huge), name)
		assert.False(t, refuses(name+"=-1"), name)
	}
	for _, name := range []string{"read_buffer_size", "write_buffer_size"} {
		assert.True(t, refuses(name+huge), name)
		assert.False(t, refuses("pool_size=5&pipeline_"+name+huge), "%s: locking does not use that buffer", name)
	}
	for _, name := range []string{"pool_size", "min_idle_conns"} {
		assert.True(t, refuses(name+huge), name)
		assert.True(t, refuses("pool_size=5&pipeline_"+name+huge), name)
		assert.False(t, refuses("pool_size=5&pipeline_"+name+"=-3000000000"), name)
		assert.False(t, refuses("pipeline_"+name+huge), "%s: without pool_size, there is no pipeline pool", name)
	}
}

func TestConnectSaturatesEndlessDurations(t *testing.T) {
	url := startServers(t, 1).urls("")[0] + "?db=0"
	for _, name := range []string{"dial_timeout", "read_timeout", "conn_max_lifetime", "conn_max_lifetime_jitter"} {
		url += "&" + name + "=" + redlock.NoLimit.String()
	}

	client, err := connect(t, []string{url}, redlock.WithFenceRetention(redlock.NoLimit))

	require.NoError(t, err)
	acquireExtendRelease(t, client, "lock")
	for _, delay := range []time.Duration{1 << 32 * time.Second, redlock.NoLimit} {
		_, err = client.TryAcquire(bounded(t), "lock", redlock.WithRejoinDelay(delay))
		var rejoin *redlock.RejoinError
		require.ErrorAs(t, err, &rejoin)
		assert.Greater(t, rejoin.Left, redlock.MaxTTL)
	}
}
