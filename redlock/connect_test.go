package redlock_test

import (
	"bytes"
	"context"
	"crypto/tls"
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

	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/internal/testenv/testnet"
	"github.com/quorumlock/quorumlock/redlock"
)

func TestConnectReachesMastersThroughTLSAndUnixSockets(t *testing.T) {
	c := startMasters(t, 5)
	urls := c.urls("")
	pair, err := tls.LoadX509KeyPair(testnet.Certificate(t))
	must(t, err)
	for i, addr := range c.addrs() {
		if i%2 == 0 {
			l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{pair}})
			must(t, err)
			testnet.ServeOn(t, l, testnet.RelayTo(addr))
			urls[i] = "rediss://" + l.Addr().String() + "?skip_verify=true"
		} else {
			path := testnet.SocketPath(t)
			l, err := net.Listen("unix", path)
			must(t, err)
			testnet.ServeOn(t, l, testnet.RelayTo(addr))
			urls[i] = "unix://" + path
		}
	}
	client, err := connect(t, urls)
	must(t, err)
	acquireExtendRelease(t, client, "lock")
	c.awaitFree()
	must(t, client.Close())
}

func TestNewAcceptsEveryKindOfClientForOneServer(t *testing.T) {
	c := startMasters(t, 5)
	var clients []redis.UniversalClient
	for i, addr := range c.addrs() {
		switch i {
		case 0:
			clients = append(clients, redis.NewUniversalClient(&redis.UniversalOptions{Addrs: []string{addr}}))
		case 1:
			clients = append(clients, struct{ redis.UniversalClient }{redis.NewClient(&redis.Options{Addr: addr})})
		default: // with little room: the caller may use them for other commands too
			clients = append(clients, redis.NewClient([]*redis.Options{
				2: {Addr: addr, PoolSize: 1, MaxActiveConns: 1}, 3: {Addr: addr, Protocol: 2}, 4: {Addr: addr, PoolSize: 1, DB: 7},
			}[i]))
		}
		t.Cleanup(func() { clients[i].Close() })
	}
	client := newClient(t, clients, redlock.WithQuorum(5))
	_, err := client.Check(bounded(t))
	must(t, err)
	var callers sync.WaitGroup
	for i := range 20 {
		callers.Go(func() {
			if err := client.Do(bounded(t), fmt.Sprint("lock ", i%2), func(ctx context.Context, l *redlock.Lock) error {
				return l.Extend(ctx)
			}); err != nil {
				t.Error(err)
			}
		})
	}
	callers.Wait()
}

// enableMasterTLS has a master listen for TLS too, and returns the address.
func enableMasterTLS(t *testing.T, c *cluster, master int) string {
	t.Helper()
	// Since 7.2, a server without TLS has the settings too, and crashes if they are used. So start another one, which ends at once because it
	// lacks either TLS or a certificate.
	probe := exec.CommandContext(bounded(t), testenv.RedisServer(t), "--port", "0", "--unixsocket", "socket", "--tls-replication", "yes")
	probe.Dir = t.TempDir()
	if out, _ := probe.CombinedOutput(); bytes.Contains(out, []byte("Bad directive")) || bytes.Contains(out, []byte("Failed finding TLS support")) {
		testenv.Missing(t, "the server was built without TLS")
	}
	cert, key := testnet.Certificate(t)
	addr := testnet.UnusedAddr(t)
	_, port, err := net.SplitHostPort(addr)
	must(t, err)
	for _, setting := range []string{ // Redis 6.2 takes one at a time
		"tls-cert-file " + cert, "tls-key-file " + key, "tls-ca-cert-file " + cert, "tls-auth-clients no", "tls-port " + port,
	} {
		c.run("CONFIG SET "+setting, master)
	}
	return addr
}

func TestConnectFindsAWrongUseOfTLS(t *testing.T) {
	t.Parallel()
	c := startServers(t, 1)
	plain, encrypted := c.masters[0].Addr(), enableMasterTLS(t, c, 0)
	client, err := connect(t, []string{"rediss://" + encrypted + "?skip_verify=true"})
	must(t, err)
	must(t, client.Close())
	c.run("CONFIG SET requirepass secret")
	for url, want := range map[string]redlock.FindingCode{
		"rediss://" + plain:                      redlock.FindingExpectsNoTLS,
		"rediss://" + plain + "?dial_timeout=1s": redlock.FindingExpectsNoTLS,
		"redis://" + encrypted:                   redlock.FindingExpectsTLS,
		"rediss://" + encrypted:                  redlock.FindingCertificate,
	} {
		_, err := connect(t, []string{url}, redlock.WithMasterTimeout(2*time.Second)) // the server never answers the handshake
		mustFind(t, err, redlock.ErrNoQuorum, want)
	}
}

func TestConnectFindsWhyAMasterCannotBeReached(t *testing.T) {
	c := startMasters(t, 1)
	plain := c.masters[0].Addr()
	masterstest.RequireLogin(t, c.masters, "default", "secret")
	garbage := testnet.Serve(t, func(conn net.Conn) { // also for the client that tries TLS
		io.WriteString(conn, strings.Repeat("\x00\xff\r\n", 10))
		io.Copy(io.Discard, conn)
	})
	for url, want := range map[string]redlock.FindingCode{
		"redis://" + plain:                 redlock.FindingLogin,
		"redis://:wrong@" + plain:          redlock.FindingLogin,
		"redis://" + testnet.UnusedAddr(t): redlock.FindingRefused,
		"unix:///no/such/socket":           redlock.FindingRefused,
		"redis://no-such-host.invalid":     redlock.FindingUnknownHost, // testenv lets no query out
		"redis://" + garbage:               redlock.FindingUnreachable,
	} {
		_, err := connect(t, []string{url})
		mustFind(t, err, redlock.ErrNoQuorum, want)
	}
}

// userOfTheManual returns the rules of the user in the redis.conf of docs/operate/masters.md.
func userOfTheManual(t *testing.T) string {
	return testenv.ReadPage(t, "../docs/operate/masters.md").Find(`    user locks (.*)`)
}

// rights returns those that docs/operate/masters.md gives to the user of a lock.
func rights(t *testing.T) (rights string) {
	t.Helper()
	list := userOfTheManual(t)
	for _, word := range strings.Fields(list) {
		if strings.HasPrefix(word, "+") {
			rights += " " + word
		}
	}
	return rights
}

func TestLockNeedsOnlyThePermissionsInTheManual(t *testing.T) {
	c := startServers(t, 5)
	c.run("ACL SETUSER locks reset resetchannels on >secret ~order* ~{order}* &quorumlock:*" + rights(t))
	holder, waiter := c.connectAs("locks:secret", neverPolls), c.connectAs("locks:secret", neverPolls)
	l := mustAcquire(t, holder, "order")
	must(t, l.Extend(bounded(t)))
	next := acquireAsync(bounded(t), waiter.Acquire, "order")
	c.awaitWaiters("order", 1)
	mustRelease(t, l)
	mustRelease(t, awaitGrant(t, next))
	_, err := holder.TryAcquire(bounded(t), "invoice")
	if !redis.HasErrorPrefix(err, "NOPERM") {
		t.Errorf("the lock of another name: %v", err)
	}
}

func TestConnectNamesTheMissingPermissions(t *testing.T) {
	c := startServers(t, 3)
	const all = "+eval +evalsha +get +mget +set +del +pexpire +pttl +time"
	for _, test := range []struct {
		rules, command, advice string
		opts                   []redlock.Option
	}{
		{rules: "-eval", command: "EVAL", advice: all},
		{rules: "-evalsha", command: "EVALSHA", advice: "+evalsha"},
		{rules: "-@scripting", command: "EVAL, EVALSHA", advice: all},
		{rules: "-@scripting resetkeys ~order*", command: "EVAL, EVALSHA", advice: all},
		{rules: "-get", command: "GET", advice: "+get"},
		{rules: "-set", command: "SET", advice: "+set"},
		{rules: "-del", command: "DEL", advice: "+del"},
		{rules: "-pexpire -pttl", command: "PEXPIRE", advice: "+pexpire"},
		{rules: "-time", command: "TIME", advice: "+time"},
		{rules: "-time resetkeys ~order*", command: "TIME", advice: "+time"},
		{rules: "-info", command: "INFO", advice: "+info", opts: []redlock.Option{redlock.WithRejoinDelay(long)}},
	} {
		t.Run(test.rules, func(t *testing.T) {
			c := c.in(t)
			c.run("ACL SETUSER locks reset on >secret ~*" + rights(t) + " " + test.rules)
			_, err := connect(t, c.urls("locks:secret"), test.opts...)
			mustFind(t, err, redlock.ErrUnfit, redlock.FindingMissingRights)
			for _, part := range []string{"may not run " + test.command + ", which", `"ACL SETUSER <user> ` + test.advice + `"`} {
				mustMention(t, err, part)
			}
			c.run("ACL SETUSER locks " + test.advice)
			client, err := connect(t, c.urls("locks:secret"))
			must(t, err)
			must(t, client.Close())
		})
	}
	c.mustBeFree()
}

// An operator may take a right away after Connect has checked it.
func TestEveryCallReportsAMissingPermission(t *testing.T) {
	c := startServers(t, 3)
	c.run("ACL SETUSER locks reset on >secret ~*" + rights(t))
	client := c.connectAs("locks:secret")
	for _, right := range []string{"time", "pexpire", "set", "del", "evalsha"} {
		t.Run(right, func(t *testing.T) {
			c := c.in(t)
			l := mustAcquire(t, client, "lock")
			c.awaitAcquire("lock")
			c.run("ACL SETUSER locks -" + right)
			failed := 0
			for _, err := range []error{second(client.TryAcquire(bounded(t), "another lock")), l.Extend(bounded(t)), l.Release(bounded(t))} {
				if err == nil {
					continue // this call does not need the right
				}
				failed++
				mustMention(t, err, "denies this user a permission")
			}
			if failed == 0 {
				t.Error("no call needs the right")
			}
			c.run("ACL SETUSER locks +" + right)
			l.Release(bounded(t))
			c.run("FLUSHALL")
		})
	}
}

func TestAcquireReturnsIfTheMastersRefuseThePassword(t *testing.T) {
	c := startMasters(t, 3)
	masterstest.RequireLogin(t, c.masters, "default", "secret")
	for password, advice := range map[string]string{"": "this client has none; set one", "wrong": "username or password; correct them"} {
		var clients []redis.UniversalClient
		for _, addr := range c.addrs() {
			clients = append(clients, open(t, redis.Options{Addr: addr, Password: password}))
		}
		_, err := newClient(t, clients).Acquire(bounded(t), "lock")
		requireOnlyError(t, err, redlock.ErrNoQuorum)
		mustMention(t, err, advice)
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
	must(t, err)
	mustRelease(t, mustAcquire(t, client, "lock"))
	if allClosed() {
		t.Error("no connections were made")
	}
	must(t, client.Close())
	must(t, client.Close())
	eventually(t, "the connections are closed", allClosed)
	_, err = connect(t, append(urls, urls[0])) // is refused after it has connected
	mustBe(t, err, redlock.ErrUnfit)
	eventually(t, "the connections are closed", allClosed)
}

// secrets are parts of each password in these tests. One has only digits, since a port or the number of a database cannot have others.
// Errors name the ports that the system chooses, so that number has five digits and lies below the range of those ports.
var secrets = []string{"s3cr3t", "14711"}

// assertHidesSecrets checks that no error of a tree contains a secret.
func assertHidesSecrets(t *testing.T, err error) {
	t.Helper()
	for _, secret := range secrets {
		if text := fmt.Sprintf("%v %+v %q", err, err, err); strings.Contains(text, secret) {
			t.Errorf("a part of the password is in %s", text)
		}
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
	for _, url := range []string{
		"redis://:14711#s3cr3t@127.0.0.1", "redis://:14711/s3cr3t@127.0.0.1", "redis://:14711?s3cr3t@127.0.0.1",
		"redis://:14711/1?client_name=s3cr3t@127.0.0.1", "redis://user:14711?client_name=s3cr3t@127.0.0.1:1", "redis://s3cr3t/14711@127.0.0.1",
		"redis://s3cr3t#14711@127.0.0.1", "redis://127.0.0.1:1#s3cr3t", "rediss://:14711#s3cr3t@127.0.0.1",
		"redis://user:s3cr3t@127.0.0.1:notaport", "redis://user:s3cr3t@[::1", "redis://user:s3cr3t%zz@127.0.0.1:1",
		"redis://user:s3cr3t@127.0.0.1:1/notadb", "redis://user:s3cr3t@127.0.0.1:1/14711/1", "redis://127.0.0.1:1/s3cr3t",
		"redis://127.0.0.1:1?dial_timeout=s3cr3t", "redis://127.0.0.1:1?s3cr3t=1", "redis://127.0.0.1:1?password=s3cr3t",
		"redis://127.0.0.1:1?db=s3cr3t", "redis://127.0.0.1:1?protocol=s3cr3t", "redis://127.0.0.1:1?dial_timeout=%s3cr3t",
		"redis://user:s3cr3t:14711", "redis://user:s3cr3t%40127.0.0.1:14711", "redis://user:s3cr3t",
		"redis://127.0.0.1:1,redis://:14711@s3cr3t@127.0.0.1:2",
		"http://user:s3cr3t@127.0.0.1:1", "user:s3cr3t@127.0.0.1:1", "://user:s3cr3t@127.0.0.1:1", "s3cr3t", "", "redis:user:s3cr3t@h",
		"redis://user:s3cr3t\x00@127.0.0.1:1", "redis://user:s3cr3t@ 127.0.0.1",
		"unix://user:14711/s3cr3t@/path", "unix://14711/s3cr3t@/path", "unix://s3cr3t", "unix:///path#s3cr3t", "unix:///path?s3cr3t=1",
		"unix:///path?db=s3cr3t", "unix:///s3cr3t@/path", "unix:s3cr3t",
	} {
		t.Run(url, func(t *testing.T) {
			_, err := redlock.ParseURL(url)
			requireOnlyError(t, err, redlock.ErrInvalid)
			assertHidesSecrets(t, err)
			for _, urls := range [][]string{{url}, {"redis://127.0.0.1:1", url, "redis://127.0.0.1:1"}} {
				_, err := redlock.Connect(bounded(t), urls)
				requireOnlyError(t, err, redlock.ErrInvalid)
				assertHidesSecrets(t, err)
			}
		})
	}
}

func TestConnectHidesPasswordsWithSpecialCharacters(t *testing.T) {
	c, unused := startMasters(t, 1), testnet.UnusedAddr(t)
	for _, special := range []string{
		"", "#", "/", "?", "@", "%", "%zz", ":", "[", "]", " ", "\x00", "\n", `"`, ",", ";", "&", "=", "+", "\\", "é", "//", "?db=1#",
	} {
		for _, password := range []string{"14711" + special + "s3cr3t", "s3cr3t" + special + "14711", special + "s3cr3t", "14711" + special} {
			for _, form := range []string{
				"redis://user:%s@" + unused, "redis://:%s@" + unused + "/15?dial_timeout=1s", "rediss://user:%s@" + unused,
				"unix://user:%s@/no/such/socket", "redis://user:%s@" + c.masters[0].Addr(),
			} {
				url := fmt.Sprintf(form, password)
				client, err := redlock.Connect(bounded(t), []string{url})
				if err == nil {
					client.Close()
					t.Errorf("%q: connected", url)
					continue
				}
				assertHidesSecrets(t, err)
			}
		}
	}
}

func TestErrorsAndLogsHideThePassword(t *testing.T) {
	other := miniredis.RunT(t)
	other.RequireUserAuth("app", "another")
	for what, addr := range map[string]string{
		"a wrong password":      other.Addr(),
		"no server":             testnet.UnusedAddr(t),
		"an unknown host":       "host.invalid:6379",
		"the master repeats it": testnet.Serve(t, testnet.RepeatCommands),
	} {
		t.Run(what, func(t *testing.T) {
			options, err := redis.ParseURL("redis://app:s3cr3t@" + addr)
			must(t, err)
			options.DialerRetries, options.DialTimeout = 1, time.Second
			var j journal
			client := newClient(t, []redis.UniversalClient{open(t, *options)}, redlock.WithTrace(redlock.LogTrace(j.logger(slog.LevelDebug))))
			_, err = client.TryAcquire(bounded(t), "lock")
			requireOnlyError(t, err, redlock.ErrNoQuorum)
			assertHidesSecrets(t, err)
			health, err := client.Check(bounded(t))
			requireOnlyError(t, err, redlock.ErrNoQuorum)
			assertHidesSecrets(t, err)
			must(t, client.Close())
			if text := fmt.Sprint(j.next(), health); strings.Contains(text, "s3cr3t") || strings.Contains(text, "app:") {
				t.Error(text)
			}
		})
	}
}

func TestLogTraceHidesPasswordsInErrors(t *testing.T) {
	var j journal
	trace := redlock.LogTrace(j.logger(slog.LevelDebug))
	for _, text := range []string{
		"dial redis://app:s3cr3t14711@host:1: refused", "rediss://:s3cr3t14711@host", "x redis://app:14711@s3cr3t14711@host/0 y",
		"ERR Unknown command 'AUTH', With Args Beginning With: 'app' 's3cr3t'\n's3cr3t'",
	} {
		err := fmt.Errorf("%s", text)
		trace.ExtendFailed("lock", err)
		trace.NodeAnswered(redlock.Op(0), "lock", 0, 0, err)
		trace.Refused("lock", err)
		trace.Released("lock", 0, err)
		trace.Lost("lock", err)
	}
	if got := strings.Join(j.next(), "\n"); strings.Contains(got, "s3cr3t") || strings.Contains(got, "14711") || !strings.Contains(got, "host") {
		t.Errorf("logged %s", got)
	}
}

func TestParseURLNamesTheCause(t *testing.T) {
	for cause, urls := range map[string][]string{
		"does not begin with":         {"", "h:1", "10.0.0.1:1", "reds://:s3cr3t@h", "redis:/h:1", "redis//h:1"},
		"from 1 to 65535":             {"redis://h:65536", "redis://h:0", "redis://h:-1", "redis://user:s3cr3t", "rediss://:s3cr3t@[::1]:1471100/2"},
		"invalid host":                {"redis://[::1", "redis://a:b:1", "redis://a,b", "redis://${HOST}:1", "redis://<host>:1"},
		"a space":                     {"redis://h:1 first", "redis://h:1\n", "redis://h:1,"},
		"must be percent-encoded":     {"redis://:s3cr3t/x@h:1", "redis://:14711#@h", "redis://:s3cr3t%@h", "redis://:s3cr3t x@h"},
		"database number":             {"redis://h/s3cr3t", "redis://h/1/2"},
		"socket path":                 {"unix://run/redis.sock", "unix://"},
		"unknown name in parameter 2": {"redis://h?db=1&s3cr3t=1", "unix:///s?db=1&=1"},
		"the parameter pool_size":     {"redis://h?pool_size=s3cr3t", "redis://h?pool_size=-1", "redis://h?pool_size=99999999999"},
		"needs rediss://":             {"redis://h?skip_verify=true"},
		"not separated by &":          {"redis://h?db=1;protocol=2"},
	} {
		for _, url := range urls {
			_, err := redlock.ParseURL(url)
			requireOnlyError(t, err, redlock.ErrInvalid)
			assertHidesSecrets(t, err)
			mustMention(t, err, cause)
		}
	}
}

func TestParseURLAcceptsEveryFormOfAnAddress(t *testing.T) {
	for url, want := range map[string]string{
		"redis://h": "h:6379", "REDIS://h:65535/": "h:65535", "redis://:1": "localhost:1", "redis://u:a@b@[::1]/2": "[::1]:6379",
		"rediss://my_host?skip_verify=true&dial_timeout=1s&": "my_host:6379", "unix:/a b?db=1": "/a b",
	} {
		o, err := redlock.ParseURL(url)
		must(t, err)
		mustEqual(t, "address", o.Addr, want)
	}
}

func TestParseURLSetsTheOptionsThatALockNeeds(t *testing.T) {
	for url, dialTimeout := range map[string]time.Duration{
		"redis://localhost?max_retries=3":     time.Second,
		"rediss://localhost?dial_timeout=5s":  5 * time.Second,
		"unix:///run/redis.sock":              time.Second,
		"redis://localhost?master_name=locks": time.Second,
	} {
		o, err := redlock.ParseURL(url)
		must(t, err)
		mustEqual(t, url+": DialTimeout", o.DialTimeout, dialTimeout)
		mustEqual(t, url+": DialerRetries", o.DialerRetries, 1)
		mustEqual(t, url+": MaxRetries", o.MaxRetries, -1)
		mustEqual(t, url+": ContextTimeoutEnabled", o.ContextTimeoutEnabled, true)
	}
}
