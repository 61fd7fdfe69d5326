package redlock_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/internal/testnet"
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
			path := filepath.Join(t.TempDir(), "s")
			l, err := net.Listen("unix", path)
			must(t, err)
			testnet.ServeOn(t, l, testnet.RelayTo(addr))
			urls[i] = "unix://" + path
		}
	}
	client, err := connect(t, urls, withDefaults()...)
	must(t, err)
	cycle(t, client, "lock")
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
	_, err := check(t, client)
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

// encrypt has a master listen for TLS too, and returns the address.
func encrypt(t *testing.T, c *cluster, master int) string {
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
	plain, encrypted := c.masters[0].Addr(), encrypt(t, c, 0)
	client, err := connect(t, []string{"rediss://" + encrypted + "?skip_verify=true"})
	must(t, err)
	must(t, client.Close())
	c.run("CONFIG SET requirepass secret")
	for url, want := range map[string]redlock.FindingCode{
		"rediss://" + plain:                      redlock.FindingExpectsNoTLS,
		"rediss://" + plain + "?dial_timeout=2s": redlock.FindingExpectsNoTLS,
		"redis://" + encrypted:                   redlock.FindingExpectsTLS,
		"rediss://" + encrypted:                  redlock.FindingCertificate,
	} {
		_, err := connect(t, []string{url})
		mustFind(t, err, redlock.ErrNoQuorum, want)
	}
}

func TestConnectFindsWhyAMasterCannotBeReached(t *testing.T) {
	c := startServers(t, 1)
	plain := c.masters[0].Addr()
	c.run("CONFIG SET requirepass secret")
	for url, want := range map[string]redlock.FindingCode{
		"redis://" + plain:                 redlock.FindingLogin,
		"redis://:wrong@" + plain:          redlock.FindingLogin,
		"redis://" + testnet.UnusedAddr(t): redlock.FindingRefused,
		"unix:///no/such/socket":           redlock.FindingRefused,
		"redis://no-such-host.invalid":     redlock.FindingUnknownHost, // testenv lets no query out
		"redis://" + testnet.Serve(t, testnet.ReplyAlways("\x00\xff\r\n")): redlock.FindingUnreachable,
	} {
		_, err := connect(t, []string{url})
		mustFind(t, err, redlock.ErrNoQuorum, want)
	}
}

// rights returns those that docs/operate/masters.md gives to the user of a lock.
func rights(t *testing.T) (rights string) {
	t.Helper()
	_, list, ok := strings.Cut(readFile(t, "../docs/operate/masters.md"), "    +eval")
	if !ok {
		t.Fatal("docs/operate/masters.md has no list of rights")
	}
	list, _, _ = strings.Cut("+eval"+list, "\n\n")
	list, _, _ = strings.Cut(strings.ReplaceAll(list, "(and the channels", ""), "&{name}")
	for _, word := range strings.Fields(list) {
		if strings.HasPrefix(word, "+") {
			rights += " " + word
		}
	}
	return rights
}

func TestLockNeedsOnlyTheRightsInTheManual(t *testing.T) {
	c := startServers(t, 5)
	c.run("ACL SETUSER locks reset resetchannels on >secret ~order* ~{order}* &quorumlock:*" + rights(t))
	holder, waiter := c.connectAs("locks:secret", neverPolls), c.connectAs("locks:secret", neverPolls)
	l := take(t, holder, "order")
	must(t, l.Extend(bounded(t)))
	next := acquiring(bounded(t), waiter.Acquire, "order")
	c.awaitWaiters("order", 1)
	drop(t, l)
	drop(t, granted(t, next))
	_, err := holder.TryAcquire(bounded(t), "invoice")
	if !redis.HasErrorPrefix(err, "NOPERM") {
		t.Errorf("the lock of another name: %v", err)
	}
}

func TestConnectNamesTheMissingRights(t *testing.T) {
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
		{rules: "-info", command: "INFO", advice: "+info", opts: []redlock.Option{redlock.WithRejoinDelay(redlock.DefaultTTL)}},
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
func TestEveryCallReportsAMissingRight(t *testing.T) {
	c := startServers(t, 3)
	c.run("ACL SETUSER locks reset on >secret ~*" + rights(t))
	client := c.connectAs("locks:secret")
	for _, right := range []string{"time", "pexpire", "set", "del", "evalsha"} {
		t.Run(right, func(t *testing.T) {
			c := c.in(t)
			l := take(t, client, "lock")
			c.awaitAcquire("lock")
			c.run("ACL SETUSER locks -" + right)
			failed := 0
			for _, err := range []error{second(client.TryAcquire(bounded(t), "another lock")), l.Extend(bounded(t)), l.Release(bounded(t))} {
				if err == nil {
					continue // this call does not need the right
				}
				failed++
				mustMention(t, err, "does not give this user the rights")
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
	c := startServers(t, 3)
	c.run("CONFIG SET requirepass secret")
	for password, advice := range map[string]string{"": "this client has none; give it one", "wrong": "user and password; correct them"} {
		var clients []redis.UniversalClient
		for _, addr := range c.addrs() {
			clients = append(clients, open(t, redis.Options{Addr: addr, Password: password}))
		}
		_, err := newClient(t, clients).Acquire(bounded(t), "lock")
		mustBeOnly(t, err, redlock.ErrNoQuorum)
		mustMention(t, err, advice)
	}
}

func TestConnectClosesItsConnections(t *testing.T) {
	c := startServers(t, 5)
	before := c.connections()
	client := c.connect()
	drop(t, take(t, client, "lock"))
	if c.connections() <= before {
		t.Error("no connections were made")
	}
	must(t, client.Close())
	must(t, client.Close())
	eventually(t, "the connections are closed", func() bool { return c.connections() == before })
	_, err := connect(t, append(c.urls(""), c.urls("")[0])) // is refused after it has connected
	mustBe(t, err, redlock.ErrUnfit)
	eventually(t, "the connections are closed", func() bool { return c.connections() == before })
}
