package redlock_test

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/internal/testenv/testnet"
	"github.com/quorumlock/quorumlock/redlock"
)

// codes returns what kinds of things Check has found.
func codes(findings []redlock.Finding) (codes []redlock.FindingCode) {
	for _, f := range findings {
		codes = append(codes, f.Code)
	}
	return codes
}

// mustFind checks the kind of an error, and the code of its finding.
func mustFind(t testing.TB, err, kind error, want redlock.FindingCode) {
	t.Helper()
	mustBe(t, err, kind)
	if finding, ok := errors.AsType[redlock.Finding](err); !ok || finding.Code != want {
		t.Errorf("found %q, want %q: %v", finding.Code, want, err)
	}
}

func mustHave(t testing.TB, m redlock.MasterHealth, want redlock.FindingCode) {
	t.Helper()
	if found := codes(m.Findings); !slices.Contains(found, want) {
		t.Errorf("found %q, want %q", found, want)
	}
}

func TestCheckReportsTheStateOfEachMaster(t *testing.T) {
	c := startServers(t, 5)
	c.run("CONFIG SET appendonly yes")
	health, err := c.client().Check(bounded(t))
	must(t, err)
	if len(health.Masters) != 5 {
		t.Fatalf("%d masters", len(health.Masters))
	}
	for i, m := range health.Masters {
		if m.Node != c.masters[i].Addr() || !m.Reachable || m.Version == "" || m.RunID == "" || m.Role != "master" ||
			m.MaxmemoryPolicy != "noeviction" || m.AppendOnly != "yes" || m.AppendFsync != "always" ||
			m.ClockOffset.Abs() > m.RoundTrip || m.RoundTrip <= 0 || m.Uptime > long || len(m.Errors) > 0 {
			t.Errorf("master %d: %+v", i, m)
		}
		if found := codes(m.Findings); !slices.Equal(found, []redlock.FindingCode{redlock.FindingRestarted}) {
			t.Errorf("master %d: found %q", i, found)
		}
	}
	c.mustBeFree()
}

func TestCheckRefusesTheSameServerTwice(t *testing.T) {
	c := startMasters(t, 4)
	proxies, _ := c.proxied()
	health, err := newClient(t, clientsOf(t, append(c.addrs(), proxies[1].Addr())...)).Check(bounded(t))
	mustFind(t, err, redlock.ErrUnfit, redlock.FindingSameServer)
	if len(health.Masters[4].Errors) != 1 || len(health.Masters[1].Errors) != 0 {
		t.Errorf("%+v", health.Masters)
	}
	_, err = connect(t, append(c.urls(""), "redis://"+proxies[1].Addr()))
	mustFind(t, err, redlock.ErrUnfit, redlock.FindingSameServer)
}

func TestCheckRefusesAReplica(t *testing.T) {
	c := startServers(t, 3)
	c.run(becomeReplica, 2)
	health, err := c.client().Check(bounded(t))
	mustFind(t, err, redlock.ErrUnfit, redlock.FindingReplica)
	if m := health.Masters[2]; m.Role != "slave" || len(m.Errors) != 1 {
		t.Errorf("%+v", m)
	}
	if e, ok := errors.AsType[*redlock.QuorumError](err); !ok || e.Op != "check" || e.Won != 2 || e.Lost != 1 || e.Unknown != 0 {
		t.Errorf("%+v", e)
	}
}

func TestConnectAcceptsMastersThatWillRejoin(t *testing.T) {
	c := startServers(t, 3) // Check ignores the uptime of a master that reports no version
	const delay = 2 * long
	health, err := c.connect(redlock.WithRejoinDelay(delay)).Check(bounded(t))
	mustFind(t, err, redlock.ErrNoQuorum, redlock.FindingRejoining)
	if rejoin, ok := errors.AsType[*redlock.RejoinError](err); !ok || rejoin.Left < delay/2 || rejoin.Left > delay+2*time.Second {
		t.Errorf("%v, %+v", err, health)
	}
	c.kill(0, 1)
	_, err = connect(t, c.urls(""), redlock.WithRejoinDelay(delay))
	requireOnlyError(t, err, redlock.ErrNoQuorum)
}

func TestCheckAcceptsTheLossOfAMinority(t *testing.T) {
	c := startMasters(t, 5)
	client := c.client()
	for down := range 6 {
		if down > 0 {
			c.kill(down - 1)
		}
		health, err := client.Check(bounded(t))
		for i, m := range health.Masters {
			if m.Reachable != (i >= down) || (len(m.Errors) > 0) != (i < down) {
				t.Errorf("%d are down; master %d: %+v", down, i, m)
			}
		}
		if down < 3 {
			must(t, err)
			must(t, c.connect().Close())
			continue
		}
		requireOnlyError(t, err, redlock.ErrNoQuorum)
		_, err = connect(t, c.urls(""))
		requireOnlyError(t, err, redlock.ErrNoQuorum)
	}
}

func TestCheckGivesUpOnSilentMasters(t *testing.T) {
	addrs, timeout := startMasters(t, 5).addrs(), redlock.WithMasterTimeout(time.Second)
	inVirtualTime(t, func(t *testing.T, n *virtualNetwork) {
		connected := n.clients(addrs...)
		for _, master := range connected {
			must(t, master.Ping(t.Context()).Err())
		}
		n.stall(addrs[:3]...)
		for _, masters := range [][]redis.UniversalClient{connected, n.clients(addrs...)} {
			health, err := n.client(masters, timeout).Check(t.Context())
			requireOnlyError(t, err, redlock.ErrNoQuorum)
			for i, m := range health.Masters {
				if m.Reachable != (i > 2) {
					t.Errorf("master %d: %+v", i, m)
				}
			}
		}
	})
}

func TestCheckReturnsIfItsContextIsCanceled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := newClient(t, clientsOf(t, testnet.UnusedAddr(t))).Check(ctx)
	mustBe(t, err, context.Canceled)
}

func TestCheckFindsMastersThatRefuseWrites(t *testing.T) {
	c := startServers(t, 5)
	client := c.client()
	for _, test := range []struct {
		begin, end string
		want       redlock.FindingCode
	}{
		{"CONFIG SET maxmemory 1", "CONFIG SET maxmemory 0", redlock.FindingOutOfMemory},
		{"CONFIG SET min-replicas-to-write 1", "CONFIG SET min-replicas-to-write 0", redlock.FindingRefusesWrites},
	} {
		for refusing := range c.masters {
			c.run(test.begin, refusing)
			health, err := client.Check(bounded(t))
			if m := health.Masters[refusing]; !slices.Contains(codes(m.Findings), test.want) || !m.Reachable {
				t.Errorf("%s: %+v", test.begin, m)
			}
			if refusing < 2 {
				must(t, err)
				acquireExtendRelease(t, client, "lock")
			} else {
				requireOnlyError(t, err, redlock.ErrNoQuorum)
			}
		}
		c.run(test.end)
	}
}

func TestClusterHasOneVoteAndRefusesSomeNamesAtOnce(t *testing.T) {
	forEachKindOfClient(t, func(t *testing.T, c *cluster, open func(redis.Options) redis.UniversalClient) {
		o := redis.Options{Addr: c.addrs()[0]}
		_, err := newClient(t, list(open(o), open(o))).Check(bounded(t))
		mustFind(t, err, redlock.ErrUnfit, redlock.FindingSameServer)
	})
	addr := testnet.Serve(t, testnet.ReplyAlways("-CROSSSLOT Keys in request don't hash to the same slot\r\n"))
	ctx := bounded(t)
	_, err := newClient(t, clientsOf(t, addr)).Acquire(ctx, "a}b")
	mustMention(t, err, "rename the lock")
	must(t, ctx.Err())
}

func TestCheckFindsAMissingCommandOfAUserWithFewKeys(t *testing.T) {
	c := startServers(t, 1)
	c.run("ACL SETUSER locks reset on >secret ~order* +@all -del")
	_, err := connect(t, c.urls("locks:secret"))
	mustFind(t, err, redlock.ErrUnfit, redlock.FindingMissingRights)
	mustMention(t, err, "+del")
}

const clusterInfo = "# Server\r\nredis_version:7.0.15\r\nrun_id:c1\r\nrole:master\r\ncluster_enabled:1\r\n"

func TestConnectSucceedsWithoutAMasterThatCannotVote(t *testing.T) {
	const moved = "-MOVED 1 127.0.0.1:1"
	c := startServers(t, 4)
	c.run(becomeReplica, 2)
	c.run("ACL SETUSER default -del", 3)
	for _, test := range []struct {
		code redlock.FindingCode
		url  string
	}{
		{redlock.FindingReplica, c.urls("")[2]},
		{redlock.FindingMissingRights, c.urls("")[3]},
		{redlock.FindingOldVersion, "redis://" + masterstest.WithInfo(t, "redis_version:6.0.16")},
		{redlock.FindingNoScripts, "redis://" + masterstest.Answering(t, map[string]string{})},
		{redlock.FindingClusterNode, "redis://" + masterstest.Answering(t, map[string]string{"EVAL": moved, "EVALSHA": moved})},
		{redlock.FindingClusterNode, "redis://" + masterstest.Answering(t, map[string]string{"INFO": clusterInfo, "EVAL": "", "EVALSHA": "", "CLUSTER": "a:b\r\ncluster_size:3\r\n"})},
	} {
		reports := make(chan error, 100)
		trace := redlock.WithTrace(&redlock.Trace{MasterUnfit: func(_ int, err error) { reports <- err }})
		client, err := connect(t, append(c.urls("")[:2], test.url), trace)
		must(t, err)
		acquireExtendRelease(t, client, "lock")
		mustEqual(t, "reports", len(reports), 1)
		report := <-reports
		mustFind(t, report, report, test.code)
		mustFind(t, second(client.Check(bounded(t))), redlock.ErrUnfit, test.code)
		must(t, client.Close())

		mustFind(t, second(connect(t, []string{c.urls("")[0], test.url})), redlock.ErrUnfit, test.code)
		requireOnlyError(t, second(connect(t, []string{c.urls("")[0], test.url, "redis://" + testnet.UnusedAddr(t)})), redlock.ErrNoQuorum)
	}
	mustEqual(t, "the counter of the master without rights", c.counters("lock")[3], 0)
}

func TestCheckAcceptsAClusterWithOneShard(t *testing.T) {
	for reply, warns := range map[string]bool{"a:b\r\ncluster_size:1\r\n": false, "-NOPERM no": true} {
		client, err := connect(t, []string{"redis://" + masterstest.Answering(t, map[string]string{"INFO": clusterInfo, "EVAL": "", "EVALSHA": "", "CLUSTER": reply})})
		must(t, err)
		health, err := client.Check(bounded(t))
		must(t, err)
		mustEqual(t, reply, slices.Contains(codes(health.Masters[0].Findings), redlock.FindingClusterMode), warns)
		must(t, client.Close())
	}
}

// startRoundRobin returns an address whose connections go to the servers in turn.
func startRoundRobin(t *testing.T, addrs ...string) string {
	var turn atomic.Int32
	return testnet.Serve(t, func(conn net.Conn) { testnet.RelayTo(addrs[int(turn.Add(1))%len(addrs)])(conn) })
}

func TestConnectRefusesSeveralServersBehindOneAddress(t *testing.T) {
	c := startServers(t, 4)
	addr := startRoundRobin(t, c.addrs()[2:]...)
	mustFind(t, second(connect(t, []string{"redis://" + addr})), redlock.ErrUnfit, redlock.FindingSeveralServers)
	mustFind(t, second(connect(t, append(c.urls("")[:2], "redis://"+addr))), redlock.ErrUnfit, redlock.FindingSeveralServers)
	mustFind(t, second(newClient(t, clientsOf(t, addr)).Check(bounded(t))), redlock.ErrUnfit, redlock.FindingSeveralServers)

	c.run(becomeReplica, 3) // as after a failover
	health, _ := newClient(t, clientsOf(t, addr)).Check(bounded(t))
	mustEqual(t, "with a replica", slices.Contains(codes(health.Masters[0].Findings), redlock.FindingSeveralServers), false)
}

func TestRunningClientReportsAMasterEachTimeItBecomesUnfit(t *testing.T) {
	t.Parallel()
	testenv.RedisServer(t)
	for name, test := range map[string]struct {
		code         redlock.FindingCode
		fault, cure  string
		shards, bare bool
	}{
		"replica":        {code: redlock.FindingReplica, fault: becomeReplica, cure: "REPLICAOF NO ONE"},
		"without Start":  {code: redlock.FindingReplica, fault: becomeReplica, bare: true},
		"rights":         {code: redlock.FindingMissingRights, fault: "ACL SETUSER default -set"},
		"scripts":        {code: redlock.FindingMissingRights, fault: "ACL SETUSER default -@scripting"},
		"rights, shards": {code: redlock.FindingMissingRights, fault: "ACL SETUSER default -@scripting", shards: true},
	} {
		t.Run(name, func(t *testing.T) {
			c := startServers(t, 2)
			masters := clientsOf(t, c.addrs()[0])
			if test.shards {
				masters = c.twoShards(c.masters[0].Addr)
			}
			reports := make(chan error, 100)
			client := newClient(t, masters, redlock.WithTrace(&redlock.Trace{MasterUnfit: func(_ int, err error) { reports <- err }}))
			if !test.bare {
				must(t, client.Start(bounded(t)))
			}
			acquireExtendRelease(t, client, onFirstShard)
			c.run(test.fault, 0)
			defer c.run("ACL SETUSER default +@all", 0)
			mustFailToAcquire(t, client, onFirstShard, redlock.ErrNoQuorum)
			eventually(t, "the master is reported", func() bool { return len(reports) > 0 })
			report := <-reports
			mustFind(t, report, report, test.code)
			if test.cure == "" {
				return
			}
			c.run(test.cure, 0)
			c.run("CONFIG RESETSTAT", 0)
			eventually(t, "the master is inspected", func() bool {
				acquireExtendRelease(t, client, onFirstShard)
				return strings.Contains(c.masters[0].Client().Info(bounded(t), "commandstats").Val(), "config|get:") ||
					strings.Contains(c.masters[0].Client().Info(bounded(t), "commandstats").Val(), "config:calls=3") // before Redis 7
			})
			mustEqual(t, "further reports", len(reports), 0)
			c.run(test.fault, 0)
			eventually(t, "the master is reported again", func() bool {
				mustFailToAcquire(t, client, onFirstShard, redlock.ErrNoQuorum)
				return len(reports) > 0
			})
		})
	}
}

func TestRunningClientReportsAnAddressThatLeadsToAnotherMasterNow(t *testing.T) {
	c := startMasters(t, 3)
	var target atomic.Int32
	target.Store(2)
	third := startRelay(t, func() string { return c.addrs()[target.Load()] })
	reports := make(chan error, 100)
	trace := redlock.WithTrace(&redlock.Trace{MasterUnfit: func(_ int, err error) { reports <- err }})
	client, err := connect(t, append(c.urls("")[:2], "redis://"+third.addr), trace)
	must(t, err)
	defer client.Close()
	target.Store(0)
	third.disconnect()
	eventually(t, "the master is reported", func() bool {
		acquireExtendRelease(t, client, "lock")
		return len(reports) > 0
	})
	report := <-reports
	mustFind(t, report, report, redlock.FindingSameServer)
}

func TestClientReplacesTheConnectionsOfARetiredUser(t *testing.T) {
	for _, unfitAtStart := range []bool{false, true} {
		c := startServers(t, 1)
		c.run("ACL SETUSER blue on >secret ~* &* +@all")
		c.run("ACL SETUSER green on >secret ~* &* +@all")
		var user atomic.Value
		user.Store("blue")
		master := redis.NewClient(&redis.Options{Addr: c.addrs()[0], CredentialsProvider: func() (string, string) {
			return user.Load().(string), "secret"
		}})
		defer master.Close()
		client := newClient(t, []redis.UniversalClient{master})
		if unfitAtStart {
			c.run("ACL SETUSER blue -@scripting")
			mustFind(t, client.Start(bounded(t)), redlock.ErrUnfit, redlock.FindingMissingRights)
			user.Store("green")
			must(t, client.Start(bounded(t)))
			continue
		}
		l := mustAcquire(t, client, "lock")
		user.Store("green")
		c.run("ACL SETUSER blue reset")
		mustRelease(t, l)
	}
}

func TestClientWithACredentialsProviderKeepsItsConnectionIfAnExtraKeyIsDenied(t *testing.T) {
	c := startServers(t, 1)
	c.run("ACL SETUSER narrow on >secret ~lock ~{lock}:fence ~{lock}:wait &* +@all")
	var logins atomic.Int32
	master := redis.NewClient(&redis.Options{Addr: c.addrs()[0], CredentialsProvider: func() (string, string) {
		logins.Add(1)
		return "narrow", "secret"
	}})
	defer master.Close()
	client := newClient(t, []redis.UniversalClient{master})
	const calls = 20
	for range calls {
		_, err := client.Status(bounded(t), "lock")
		must(t, err)
	}
	if got := logins.Load(); got >= calls {
		t.Errorf("%d logins for %d calls of Status", got, calls)
	}
}

// runStartAndCheck runs Check and Start in virtual time, each on a new client.
func runStartAndCheck(t *testing.T, o redis.Options, opts []redlock.Option, verify func(t *testing.T, took time.Duration, err error)) {
	for _, call := range []func(*redlock.Client, context.Context) error{
		(*redlock.Client).Start,
		func(c *redlock.Client, ctx context.Context) error { return second(c.Check(ctx)) },
	} {
		synctest.Test(t, func(t *testing.T) {
			client, err := redlock.New(list(open(t, o)), append(opts, redlock.WithTTL(long), redlock.WithClock(clock.Runtime()))...)
			must(t, err)
			defer time.Sleep(long) // until the slowest connection has ended
			defer client.Close()
			began := time.Now()
			err = call(client, t.Context())
			verify(t, time.Since(began), err)
		})
	}
}

func TestCheckWaitsTwoMasterTimeoutsForAnAnswer(t *testing.T) {
	parsed, err := redlock.ParseURL("redis://127.0.0.1:1")
	must(t, err)
	plain := redis.Options{Addr: parsed.Addr, ReadTimeout: long, MaintNotificationsConfig: parsed.MaintNotificationsConfig}
	for _, o := range []redis.Options{*parsed, plain} {
		o.Dialer = func(context.Context, string, string) (net.Conn, error) {
			conn, silent := net.Pipe()
			go io.Copy(io.Discard, silent)
			return conn, nil
		}
		for want, opts := range map[time.Duration][]redlock.Option{
			200 * time.Millisecond: {redlock.WithMasterTimeout(100 * time.Millisecond)},
			20 * time.Second:       {redlock.WithMasterTimeout(10 * time.Second)},
			2 * time.Second:        nil,
		} {
			runStartAndCheck(t, o, opts, func(t *testing.T, took time.Duration, err error) {
				mustFind(t, err, redlock.ErrNoQuorum, redlock.FindingNoAnswer)
				mustEqual(t, "the wait", took, want)
			})
		}
	}
}

func TestCheckWaitsForAConnectionAsLongAsTheUserAllows(t *testing.T) {
	url := startMasters(t, 1).urls("")[0]
	for _, test := range []struct {
		parameters   string
		lookUp, trip time.Duration
		opts         []redlock.Option
	}{
		{"?dial_timeout=5s", 4500 * time.Millisecond, 0, nil},
		{"?dial_timeout=1m", 30 * time.Second, 0, []redlock.Option{redlock.WithMasterTimeout(10 * time.Millisecond)}},
		{"", 900 * time.Millisecond, 90 * time.Millisecond, []redlock.Option{redlock.WithMasterTimeout(100 * time.Millisecond)}},
		{"/3", 0, 9 * time.Second, []redlock.Option{redlock.WithMasterTimeout(10 * time.Second)}},
	} {
		o, err := redlock.ParseURL(url + test.parameters)
		must(t, err)
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if err := clock.Runtime().Sleep(ctx, test.lookUp); err != nil {
				return nil, err
			}
			conn, err := net.Dial(network, addr)
			return &distantConn{Conn: conn, trip: test.trip}, err
		}
		runStartAndCheck(t, *o, test.opts, func(t *testing.T, _ time.Duration, err error) { must(t, err) })
	}
}

func TestConnectDialsForAsLongAsTheMasterTimeout(t *testing.T) {
	url := startMasters(t, 1).urls("")[0]
	for parameters, want := range map[string]time.Duration{"": long / 2, "?dial_timeout=1m": time.Minute} {
		client, err := connect(t, []string{url + parameters})
		must(t, err)
		mustEqual(t, "the dial timeout", client.DialTimeout(), want)
	}
}

func TestCheckLocksFindsABadKeyOfAnyName(t *testing.T) {
	c := start(t, embedded.Kind, 1, masters.NoPersistence)
	client := c.client()
	c.set("endless", "theirs")
	c.set("{counter}:fence", "text")
	c.run("RPUSH list theirs")
	c.run("RPUSH expiring theirs")
	c.run("EXPIRE expiring 3600")
	for name, want := range map[string]redlock.FindingCode{
		"endless": redlock.FindingBadKey, "counter": redlock.FindingBadKey, "list": redlock.FindingBadKey,
		"expiring": redlock.FindingOtherType,
	} {
		health, err := client.CheckLocks(bounded(t), "free", name)
		if findings := health.Masters[0].Findings; !slices.ContainsFunc(findings, func(f redlock.Finding) bool { return f.Code == want }) {
			t.Errorf("%s: got %v, want %v", name, findings, want)
		}
		if want == redlock.FindingBadKey {
			requireOnlyError(t, err, redlock.ErrNoQuorum)
		} else {
			must(t, err)
		}
	}
	mustEqual(t, "keys", c.direct[0].DBSize(bounded(t)).Val(), 4)
	mustRefuse(t, second(client.CheckLocks(bounded(t), "free", "")), "empty")
}
