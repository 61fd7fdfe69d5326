package redlock_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testnet"
	"github.com/quorumlock/quorumlock/redlock"
)

func TestCheckReportsTheStateOfEachMaster(t *testing.T) {
	c := startServers(t, 5)
	c.run("CONFIG SET appendonly yes")

	health, err := c.client().Check(bounded(t))

	require.NoError(t, err)
	require.Len(t, health.Masters, 5)
	for i, m := range health.Masters {
		t.Run(fmt.Sprint("master ", i), func(t *testing.T) {
			assert.Equal(t, c.masters[i].Addr(), m.Node)
			assert.True(t, m.Reachable)
			assert.NotEmpty(t, m.Version)
			assert.NotEmpty(t, m.RunID)
			assert.Equal(t, "master", m.Role)
			assert.Equal(t, "noeviction", m.MaxmemoryPolicy)
			assert.Equal(t, "yes", m.AppendOnly)
			assert.Equal(t, "always", m.AppendFsync)
			assert.Positive(t, m.RoundTrip)
			assert.LessOrEqual(t, m.ClockOffset.Abs(), m.RoundTrip, "the master shares this machine's clock")
			assert.LessOrEqual(t, m.Uptime, long)
			assert.Empty(t, m.Errors)
			assert.Empty(t, m.Findings)
		})
	}
	c.assertNoLockKeys()
}

func TestCheckRefusesTheSameServerTwice(t *testing.T) {
	c := startMasters(t, 4)
	proxies, _ := c.proxied()
	secondAddr := proxies[1].Addr() // leads to master 1
	client := newClient(t, clientsOf(t, append(c.addrs(), secondAddr)...))

	health, err := client.Check(bounded(t))
	requireFinding(t, err, redlock.ErrUnfit, redlock.FindingSameServer)
	assert.Empty(t, health.Masters[1].Errors, "the server's first address")
	assert.Len(t, health.Masters[4].Errors, 1, "the server's second address")

	_, err = connect(t, append(c.urls(""), "redis://"+secondAddr))
	requireFinding(t, err, redlock.ErrUnfit, redlock.FindingSameServer)
}

func TestCheckRefusesAReplica(t *testing.T) {
	c := startServers(t, 3)
	c.run(becomeReplica, 2)

	health, err := c.client().Check(bounded(t))

	requireFinding(t, err, redlock.ErrUnfit, redlock.FindingReplica)
	assert.Equal(t, "slave", health.Masters[2].Role)
	assert.Len(t, health.Masters[2].Errors, 1)

	var votes *redlock.QuorumError
	require.ErrorAs(t, err, &votes)
	assert.Equal(t, "check", votes.Op)
	assert.Equal(t, 2, votes.Won)
	assert.Equal(t, 1, votes.Lost)
	assert.Zero(t, votes.Unknown)
}

// The masters have been up for less than the rejoin delay, so none may vote yet. Check reports that as
// an error, but Connect succeeds, because the problem goes away by itself.
func TestConnectAcceptsMastersThatWillRejoin(t *testing.T) {
	c := startServers(t, 3) // Check ignores the uptime of a master that reports no version
	const delay = 2 * long

	client := c.connect(redlock.WithRejoinDelay(delay)) // requires that Connect succeeds

	health, err := client.Check(bounded(t))
	requireFinding(t, err, redlock.ErrNoQuorum, redlock.FindingRejoining)
	var rejoin *redlock.RejoinError
	require.ErrorAs(t, err, &rejoin, "health: %+v", health)
	assert.GreaterOrEqual(t, rejoin.Left, delay/2)
	assert.LessOrEqual(t, rejoin.Left, delay+2*time.Second) // uptime is reported in whole seconds

	// Connect still fails if the masters are down.
	c.kill(0, 1)
	_, err = connect(t, c.urls(""), redlock.WithRejoinDelay(delay))
	requireOnlyError(t, err, redlock.ErrNoQuorum)
}

func TestCheckAcceptsTheLossOfAMinority(t *testing.T) {
	c := startMasters(t, 5)
	client := c.client()

	health, err := client.Check(bounded(t))
	require.NoError(t, err)
	assertOnlyTheseAreDown(t, health.Masters, nil)
	require.NoError(t, c.connect().Close())

	// Check and Connect succeed while a minority is down.
	var down []int
	for _, master := range []int{0, 1} {
		c.kill(master)
		down = append(down, master)

		health, err = client.Check(bounded(t))
		require.NoError(t, err)
		assertOnlyTheseAreDown(t, health.Masters, down)
		require.NoError(t, c.connect().Close())
	}

	// Both fail once a majority is down.
	for _, master := range []int{2, 3, 4} {
		c.kill(master)
		down = append(down, master)

		health, err = client.Check(bounded(t))
		requireOnlyError(t, err, redlock.ErrNoQuorum)
		assertOnlyTheseAreDown(t, health.Masters, down)
		_, err = connect(t, c.urls(""))
		requireOnlyError(t, err, redlock.ErrNoQuorum)
	}
}

// assertOnlyTheseAreDown checks which of five masters Check has reported as unreachable, or with errors.
func assertOnlyTheseAreDown(t *testing.T, all []redlock.MasterHealth, want []int) {
	t.Helper()
	require.Len(t, all, 5)
	var unreachable, withErrors []int
	for i, m := range all {
		if !m.Reachable {
			unreachable = append(unreachable, i)
		}
		if len(m.Errors) > 0 {
			withErrors = append(withErrors, i)
		}
	}
	assert.Equal(t, want, unreachable, "unreachable masters in %+v", all)
	assert.Equal(t, want, withErrors, "masters with errors in %+v", all)
}

func TestCheckGivesUpOnSilentMasters(t *testing.T) {
	addrs, timeout := startMasters(t, 5).addrs(), redlock.WithMasterTimeout(time.Second)
	inVirtualTime(t, func(t *testing.T, n *virtualNetwork) {
		connected := n.clients(addrs...)
		for _, master := range connected {
			require.NoError(t, master.Ping(t.Context()).Err())
		}
		n.stall(addrs[:3]...)

		// The masters are silent both on established connections and on new ones.
		for _, clients := range [][]redis.UniversalClient{connected, n.clients(addrs...)} {
			health, err := n.client(clients, timeout).Check(t.Context())

			requireOnlyError(t, err, redlock.ErrNoQuorum)
			var reachable []int
			for i, m := range health.Masters {
				if m.Reachable {
					reachable = append(reachable, i)
				}
			}
			assert.Equal(t, []int{3, 4}, reachable, "reachable masters in %+v", health.Masters)
		}
	})
}

func TestCheckReturnsIfItsContextIsCanceled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	_, err := newClient(t, clientsOf(t, testnet.UnusedAddr(t))).Check(ctx)

	require.ErrorIs(t, err, context.Canceled)
}

func TestCheckFindsMastersThatRefuseWrites(t *testing.T) {
	c := startServers(t, 5)
	client := c.client()
	tests := []struct {
		fault, fix string
		want       redlock.FindingCode
	}{
		{
			fault: "CONFIG SET maxmemory 1",
			fix:   "CONFIG SET maxmemory 0",
			want:  redlock.FindingOutOfMemory,
		},
		{
			fault: "CONFIG SET min-replicas-to-write 1",
			fix:   "CONFIG SET min-replicas-to-write 0",
			want:  redlock.FindingRefusesWrites,
		},
	}
	for _, test := range tests {
		t.Run(string(test.want), func(t *testing.T) {
			c := c.forTest(t)
			defer c.run(test.fix)
			// One more master refuses writes in each iteration.
			for refusing := range c.masters {
				c.run(test.fault, refusing)

				health, err := client.Check(bounded(t))

				m := health.Masters[refusing]
				assertHasFinding(t, m, test.want)
				assert.True(t, m.Reachable, "master %d: %+v", refusing, m)
				if refusing < 2 { // a quorum still accepts writes
					require.NoError(t, err)
					acquireExtendRelease(t, client, "lock")
				} else {
					requireOnlyError(t, err, redlock.ErrNoQuorum)
				}
			}
		})
	}
}

func TestCheckRefusesTheSameServerTwiceWithEachKindOfClient(t *testing.T) {
	forEachKindOfClient(t, func(t *testing.T, c *cluster, open func(redis.Options) redis.UniversalClient) {
		o := redis.Options{Addr: c.addrs()[0]}

		_, err := newClient(t, list(open(o), open(o))).Check(bounded(t))

		requireFinding(t, err, redlock.ErrUnfit, redlock.FindingSameServer)
	})
}

func TestAcquireFailsAtOnceIfItsKeysHashToDifferentSlots(t *testing.T) {
	addr := testnet.Serve(t, testnet.ReplyAlways("-CROSSSLOT Keys in request don't hash to the same slot\r\n"))
	ctx := bounded(t)

	_, err := newClient(t, clientsOf(t, addr)).Acquire(ctx, "a}b")

	require.ErrorContains(t, err, "rename the lock")
	require.NoError(t, ctx.Err(), "Acquire retried until its deadline")
}

func TestCheckFindsAMissingCommandOfAUserWithFewKeys(t *testing.T) {
	c := startServers(t, 1)
	c.run("ACL SETUSER locks reset on >secret ~order* +@all -del")

	_, err := connect(t, c.urls("locks:secret"))

	requireFinding(t, err, redlock.ErrUnfit, redlock.FindingMissingRights)
	require.ErrorContains(t, err, "+del")
}

func TestConnectSucceedsWithoutAMasterThatCannotVote(t *testing.T) {
	const moved = "-MOVED 1 127.0.0.1:1"
	const replica, withoutDel = 2, 3 // masters 0 and 1 are healthy
	c := startServers(t, 4)
	c.run(becomeReplica, replica)
	c.run("ACL SETUSER default -del", withoutDel)
	urls := c.urls("")
	tests := map[string]struct {
		url  string
		want redlock.FindingCode
	}{
		"replica": {
			url:  urls[replica],
			want: redlock.FindingReplica,
		},
		"missing permission": {
			url:  urls[withoutDel],
			want: redlock.FindingMissingRights,
		},
		"old version": {
			url:  "redis://" + masterstest.WithInfo(t, "redis_version:6.0.16"),
			want: redlock.FindingOldVersion,
		},
		"no scripts": {
			url:  "redis://" + masterstest.Answering(t, map[string]string{}),
			want: redlock.FindingNoScripts,
		},
		"cluster node that redirects": {
			url:  "redis://" + masterstest.Answering(t, map[string]string{"EVAL": moved, "EVALSHA": moved}),
			want: redlock.FindingClusterNode,
		},
		"one of three shards": {
			url:  fakeClusterNodeURL(t, "a:b\r\ncluster_size:3\r\n"),
			want: redlock.FindingClusterNode,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			trace, reports := traceUnfitMasters()
			client, err := connect(t, []string{urls[0], urls[1], test.url}, trace)
			require.NoError(t, err)

			// Masters 0 and 1 are a quorum, so locks work. The trace and Check report the third master.
			acquireExtendRelease(t, client, "lock")
			require.Len(t, reports, 1)
			assertFindingCode(t, <-reports, test.want)
			_, err = client.Check(bounded(t))
			requireFinding(t, err, redlock.ErrUnfit, test.want)
			require.NoError(t, client.Close())

			// Connect fails if the other masters are not a quorum.
			_, err = connect(t, []string{urls[0], test.url})
			requireFinding(t, err, redlock.ErrUnfit, test.want)
			_, err = connect(t, []string{urls[0], test.url, "redis://" + testnet.UnusedAddr(t)})
			requireOnlyError(t, err, redlock.ErrNoQuorum)
		})
	}

	// This master could have set a key, but not deleted it. Without a counter, it has granted no lock.
	assert.Zero(t, c.counters("lock")[withoutDel], "the counter of the master that lacks a permission")
}

func TestCheckAcceptsAClusterWithOneShard(t *testing.T) {
	tests := map[string]struct {
		clusterInfo string
		wantWarning bool
	}{
		"one shard":                {clusterInfo: "a:b\r\ncluster_size:1\r\n"},
		"unknown number of shards": {clusterInfo: "-NOPERM no", wantWarning: true},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			client, err := connect(t, []string{fakeClusterNodeURL(t, test.clusterInfo)})
			require.NoError(t, err)

			health, err := client.Check(bounded(t))
			require.NoError(t, err)

			found := findingCodes(health.Masters[0].Findings)
			assert.Equal(t, test.wantWarning, slices.Contains(found, redlock.FindingClusterMode), "findings: %v", found)
			require.NoError(t, client.Close())
		})
	}
}

func TestConnectRefusesSeveralServersBehindOneAddress(t *testing.T) {
	c := startServers(t, 4)
	addr := startRoundRobin(t, c.addrs()[2:]...)

	_, err := connect(t, []string{"redis://" + addr})
	requireFinding(t, err, redlock.ErrUnfit, redlock.FindingSeveralServers)

	_, err = connect(t, append(c.urls("")[:2], "redis://"+addr))
	requireFinding(t, err, redlock.ErrUnfit, redlock.FindingSeveralServers)

	_, err = newClient(t, clientsOf(t, addr)).Check(bounded(t))
	requireFinding(t, err, redlock.ErrUnfit, redlock.FindingSeveralServers)

	// A master and a replica behind one address, as after a failover, do not count as several servers.
	c.run(becomeReplica, 3)
	health, _ := newClient(t, clientsOf(t, addr)).Check(bounded(t)) // may still fail because of the replica
	assert.NotContains(t, findingCodes(health.Masters[0].Findings), redlock.FindingSeveralServers)
}

func TestCheckWaitsTwoMasterTimeoutsForAnAnswer(t *testing.T) {
	parsed, err := redlock.ParseURL("redis://127.0.0.1:1")
	require.NoError(t, err)
	plain := redis.Options{
		Addr: parsed.Addr, ReadTimeout: long, MaintNotificationsConfig: parsed.MaintNotificationsConfig,
	}
	dialSilentServer := func(context.Context, string, string) (net.Conn, error) {
		conn, silent := net.Pipe()
		go io.Copy(io.Discard, silent)
		return conn, nil
	}
	parsed.Dialer, plain.Dialer = dialSilentServer, dialSilentServer
	redisOptions := map[string]redis.Options{"ParseURL": *parsed, "plain go-redis": plain}

	tests := map[string]struct {
		opts     []redlock.Option
		wantWait time.Duration
	}{
		"short timeout": {
			opts:     []redlock.Option{redlock.WithMasterTimeout(100 * time.Millisecond)},
			wantWait: 200 * time.Millisecond,
		},
		"long timeout": {
			opts:     []redlock.Option{redlock.WithMasterTimeout(10 * time.Second)},
			wantWait: 20 * time.Second,
		},
		"the check's own default": {wantWait: 2 * time.Second},
	}
	for source, o := range redisOptions {
		for name, test := range tests {
			t.Run(source+"/"+name, func(t *testing.T) {
				runStartAndCheck(t, o, test.opts, func(t *testing.T, took time.Duration, err error) {
					requireFinding(t, err, redlock.ErrNoQuorum, redlock.FindingNoAnswer)
					assert.Equal(t, test.wantWait, took, "the wait")
				})
			})
		}
	}
}

// In each case, the name lookup fits in the dial timeout, which is 1 s by default, and each round trip
// fits in the master timeout.
func TestCheckWaitsForAConnectionAsLongAsTheUserAllows(t *testing.T) {
	url := startMasters(t, 1).urls("")[0]
	tests := map[string]struct {
		parameters   string
		lookUp, trip time.Duration
		opts         []redlock.Option
	}{
		"slow lookup": {
			parameters: "?dial_timeout=5s", lookUp: 4500 * time.Millisecond,
		},
		"lookup longer than the master timeout": {
			parameters: "?dial_timeout=1m",
			lookUp:     30 * time.Second,
			opts:       []redlock.Option{redlock.WithMasterTimeout(10 * time.Millisecond)},
		},
		"default dial timeout": {
			lookUp: 900 * time.Millisecond,
			trip:   90 * time.Millisecond,
			opts:   []redlock.Option{redlock.WithMasterTimeout(100 * time.Millisecond)},
		},
		"slow handshake": {
			parameters: "/3", // selecting a database adds a round trip
			trip:       9 * time.Second,
			opts:       []redlock.Option{redlock.WithMasterTimeout(10 * time.Second)},
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			o, err := redlock.ParseURL(url + test.parameters)
			require.NoError(t, err)
			o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
				if err := clock.Runtime().Sleep(ctx, test.lookUp); err != nil {
					return nil, err
				}
				conn, err := net.Dial(network, addr)
				return &distantConn{Conn: conn, trip: test.trip}, err
			}

			runStartAndCheck(t, *o, test.opts, func(t *testing.T, _ time.Duration, err error) {
				require.NoError(t, err)
			})
		})
	}
}

func TestConnectDialsForAsLongAsTheMasterTimeout(t *testing.T) {
	url := startMasters(t, 1).urls("")[0]
	tests := map[string]struct {
		parameters string
		want       time.Duration
	}{
		"by default":                    {want: long / 2}, // the master timeout that connect sets
		"unless the URL sets a timeout": {parameters: "?dial_timeout=1m", want: time.Minute},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			client, err := connect(t, []string{url + test.parameters})

			require.NoError(t, err)
			assert.Equal(t, test.want, client.DialTimeout())
		})
	}
}

// Another application's data blocks four locks. Three of the keys never expire, so the check fails.
// The fourth expires by itself, so the check only reports it.
func TestCheckLocksFindsABadKeyOfAnyName(t *testing.T) {
	c := startCluster(t, embedded.Kind, 1, masters.NoPersistence)
	client := c.client()
	c.set("endless", "theirs")
	c.set("{counter}:fence", "text")
	c.run("RPUSH list theirs")
	c.run("RPUSH expiring theirs")
	c.run("EXPIRE expiring 3600")

	for _, name := range []string{"endless", "counter", "list"} {
		t.Run(name, func(t *testing.T) {
			health, err := client.CheckLocks(bounded(t), "free", name)

			requireOnlyError(t, err, redlock.ErrNoQuorum)
			assertHasFinding(t, health.Masters[0], redlock.FindingBadKey)
		})
	}
	t.Run("expiring", func(t *testing.T) {
		health, err := client.CheckLocks(bounded(t), "free", "expiring")

		require.NoError(t, err)
		assertHasFinding(t, health.Masters[0], redlock.FindingOtherType)
	})

	assert.Equal(t, int64(4), c.direct[0].DBSize(bounded(t)).Val(), "CheckLocks must not add or delete keys")
}

func TestCheckLocksRefusesAnEmptyName(t *testing.T) {
	client := newClient(t, clientsOf(t, testnet.UnusedAddr(t)))

	_, err := client.CheckLocks(bounded(t), "free", "")

	requireInvalid(t, err, "empty")
}

// findingCodes returns the code of each finding.
func findingCodes(findings []redlock.Finding) (codes []redlock.FindingCode) {
	for _, f := range findings {
		codes = append(codes, f.Code)
	}
	return codes
}

// requireFinding checks that err matches kind, and wraps a finding with the given code.
func requireFinding(t testing.TB, err, kind error, want redlock.FindingCode) {
	t.Helper()
	require.ErrorIs(t, err, kind)
	assertFindingCode(t, err, want)
}

// assertFindingCode checks that err wraps a finding with the given code.
func assertFindingCode(t testing.TB, err error, want redlock.FindingCode) {
	t.Helper()
	var finding redlock.Finding
	if assert.ErrorAs(t, err, &finding) {
		assert.Equal(t, want, finding.Code, "error: %v", err)
	}
}

// assertHasFinding checks that one of a master's findings has the given code.
func assertHasFinding(t testing.TB, m redlock.MasterHealth, want redlock.FindingCode) {
	t.Helper()
	assert.Contains(t, findingCodes(m.Findings), want, "findings: %v", m.Findings)
}

// traceUnfitMasters returns an option that sends each Trace.MasterUnfit report to the channel.
func traceUnfitMasters() (redlock.Option, <-chan error) {
	reports := make(chan error, 100) // large enough never to block the client
	return redlock.WithTrace(&redlock.Trace{MasterUnfit: func(_ int, err error) { reports <- err }}), reports
}

// fakeClusterNodeURL starts a fake server in cluster mode with the given reply to CLUSTER INFO.
func fakeClusterNodeURL(t *testing.T, clusterInfo string) string {
	return "redis://" + masterstest.Answering(t, map[string]string{
		"INFO":    "# Server\r\nredis_version:7.0.15\r\nrun_id:c1\r\nrole:master\r\ncluster_enabled:1\r\n",
		"EVAL":    "",
		"EVALSHA": "",
		"CLUSTER": clusterInfo,
	})
}

// startRoundRobin returns an address whose connections go to the servers in turn.
func startRoundRobin(t *testing.T, addrs ...string) string {
	var turn atomic.Int32
	return testnet.Serve(t, func(conn net.Conn) {
		next := int(turn.Add(1)) % len(addrs)
		testnet.RelayTo(addrs[next])(conn)
	})
}

// runStartAndCheck calls Start and Check in virtual time, each on a new client, and passes each
// call's duration and error to verify.
func runStartAndCheck(
	t *testing.T, o redis.Options, opts []redlock.Option, verify func(t *testing.T, took time.Duration, err error),
) {
	opts = append(opts, redlock.WithTTL(long), redlock.WithClock(clock.Runtime()))
	calls := []func(*redlock.Client, context.Context) error{
		(*redlock.Client).Start,
		func(c *redlock.Client, ctx context.Context) error { return errorOf(c.Check(ctx)) },
	}
	for _, call := range calls {
		synctest.Test(t, func(t *testing.T) {
			client, err := redlock.New(list(open(t, o)), opts...)
			require.NoError(t, err)
			defer time.Sleep(long) // lets the slowest connection finish
			defer client.Close()

			began := time.Now()
			err = call(client, t.Context())

			verify(t, time.Since(began), err)
		})
	}
}
