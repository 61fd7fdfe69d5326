package redlock_test

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/internal/testnet"
	"github.com/quorumlock/quorumlock/redlock"
)

// answering starts a server that gives these replies, and does not know other commands. A reply that begins with - is an error.
func answering(t *testing.T, replies map[string]string) (url string) {
	s, err := server.NewServer("127.0.0.1:0")
	must(t, err)
	t.Cleanup(s.Close)
	replies["TIME"] = "time"
	for command, reply := range replies {
		must(t, s.Register(command, func(p *server.Peer, _ string, _ []string) {
			switch {
			case command == "TIME":
				p.WriteStrings([]string{fmt.Sprint(time.Now().Unix()), "0"})
			case reply == "":
				p.WriteLen(0)
			case reply[0] == '-':
				p.WriteError(reply[1:])
			default:
				p.WriteBulk(reply)
			}
		}))
	}
	return "redis://" + s.Addr().String()
}

const clusterInfo = "# Server\r\nredis_version:7.0.15\r\nrun_id:c1\r\nrole:master\r\ncluster_enabled:1\r\n"

func TestConnectGoesOnWithoutAMasterThatCannotVote(t *testing.T) {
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
		{redlock.FindingOldVersion, "redis://" + fakeMaster(t, "redis_version:6.0.16")},
		{redlock.FindingNoScripts, answering(t, map[string]string{})},
		{redlock.FindingClusterNode, answering(t, map[string]string{"EVAL": moved, "EVALSHA": moved})},
		{redlock.FindingClusterNode, answering(t, map[string]string{"INFO": clusterInfo, "EVAL": "", "EVALSHA": "", "CLUSTER": "a:b\r\ncluster_size:3\r\n"})},
	} {
		reports := make(chan error, 100)
		trace := redlock.WithTrace(&redlock.Trace{MasterUnfit: func(_ int, err error) { reports <- err }})
		client, err := connect(t, append(c.urls("")[:2], test.url), withDefaults(trace)...)
		must(t, err)
		cycle(t, client, "lock")
		mustEqual(t, "reports", len(reports), 1)
		report := <-reports
		mustFind(t, report, report, test.code)
		mustFind(t, second(check(t, client)), redlock.ErrUnfit, test.code)
		must(t, client.Close())

		mustFind(t, second(connect(t, []string{c.urls("")[0], test.url})), redlock.ErrUnfit, test.code)
		mustBeOnly(t, second(connect(t, []string{c.urls("")[0], test.url, "redis://" + testnet.UnusedAddr(t)})), redlock.ErrNoQuorum)
	}
	mustEqual(t, "the counter of the master without rights", c.counters("lock")[3], 0)
}

func TestCheckAcceptsAClusterWithOneShard(t *testing.T) {
	for reply, warns := range map[string]bool{"a:b\r\ncluster_size:1\r\n": false, "-NOPERM no": true} {
		client, err := connect(t, []string{answering(t, map[string]string{"INFO": clusterInfo, "EVAL": "", "EVALSHA": "", "CLUSTER": reply})})
		must(t, err)
		health, err := check(t, client)
		must(t, err)
		mustEqual(t, reply, slices.Contains(codes(health.Masters[0].Findings), redlock.FindingClusterMode), warns)
		must(t, client.Close())
	}
}

func TestCheckReadsEvictionAndPersistenceWithoutConfig(t *testing.T) {
	c := startServers(t, 1)
	c.run("CONFIG SET maxmemory-policy volatile-lru")
	c.run("CONFIG SET appendonly no")
	c.run("ACL SETUSER default -config")
	health, err := check(t, c.client())
	must(t, err)
	for _, code := range []redlock.FindingCode{redlock.FindingEviction, redlock.FindingNoPersistence, redlock.FindingNoConfig} {
		mustEqual(t, string(code), slices.Contains(codes(health.Masters[0].Findings), code), true)
	}
}

// balancer returns an address whose connections go to the servers in turn.
func balancer(t *testing.T, addrs ...string) string {
	var turn atomic.Int32
	return testnet.Serve(t, func(conn net.Conn) { testnet.RelayTo(addrs[int(turn.Add(1))%len(addrs)])(conn) })
}

func TestConnectRefusesSeveralServersBehindOneAddress(t *testing.T) {
	c := startServers(t, 4)
	addr := balancer(t, c.addrs()[2:]...)
	mustFind(t, second(connect(t, []string{"redis://" + addr})), redlock.ErrUnfit, redlock.FindingSeveralServers)
	mustFind(t, second(connect(t, append(c.urls("")[:2], "redis://"+addr))), redlock.ErrUnfit, redlock.FindingSeveralServers)
	mustFind(t, second(check(t, newClient(t, clientsOf(t, addr)))), redlock.ErrUnfit, redlock.FindingSeveralServers)

	c.run(becomeReplica, 3) // as after a failover
	health, _ := check(t, newClient(t, clientsOf(t, addr)))
	mustEqual(t, "with a replica", slices.Contains(codes(health.Masters[0].Findings), redlock.FindingSeveralServers), false)
}

func TestCheckTakesARestartForOneServer(t *testing.T) {
	s, err := server.NewServer("127.0.0.1:0")
	must(t, err)
	t.Cleanup(s.Close)
	var asked atomic.Int32
	must(t, s.Register("INFO", func(p *server.Peer, _ string, args []string) {
		switch {
		case !slices.Contains(args, "server"):
			p.WriteBulk("# Replication\r\nrole:master\r\n")
		case asked.Add(1) == 1:
			p.WriteBulk("# Server\r\nrun_id:before\r\n")
		default:
			p.WriteBulk("# Server\r\nrun_id:after\r\n")
		}
	}))
	for _, command := range []string{"EVAL", "EVALSHA"} {
		must(t, s.Register(command, func(p *server.Peer, _ string, _ []string) { p.WriteLen(0) }))
	}
	must(t, second(check(t, newClient(t, clientsOf(t, s.Addr().String())))))
	if asked.Load() < 2 {
		t.Error("Check did not see both runs")
	}
}

func TestRunningClientReportsAMasterEachTimeItBecomesUnfit(t *testing.T) {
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
			cycle(t, client, onFirstShard)
			c.run(test.fault, 0)
			defer c.run("ACL SETUSER default +@all", 0)
			mustFail(t, client, onFirstShard, redlock.ErrNoQuorum)
			eventually(t, "the master is reported", func() bool { return len(reports) > 0 })
			report := <-reports
			mustFind(t, report, report, test.code)
			if test.cure == "" {
				return
			}
			c.run(test.cure, 0)
			c.run("CONFIG RESETSTAT", 0)
			eventually(t, "the master is inspected", func() bool {
				cycle(t, client, onFirstShard)
				return strings.Contains(c.masters[0].Client().Info(bounded(t), "commandstats").Val(), "config|get:") ||
					strings.Contains(c.masters[0].Client().Info(bounded(t), "commandstats").Val(), "config:calls=3") // before Redis 7
			})
			mustEqual(t, "further reports", len(reports), 0)
			c.run(test.fault, 0)
			eventually(t, "the master is reported again", func() bool {
				mustFail(t, client, onFirstShard, redlock.ErrNoQuorum)
				return len(reports) > 0
			})
		})
	}
}

func TestRunningClientReportsAnAddressThatLeadsToAnotherMasterNow(t *testing.T) {
	c := startServers(t, 3)
	var target atomic.Int32
	target.Store(2)
	addr := testnet.Serve(t, func(conn net.Conn) { testnet.RelayTo(c.addrs()[target.Load()])(conn) })
	reports := make(chan error, 100)
	trace := redlock.WithTrace(&redlock.Trace{MasterUnfit: func(_ int, err error) { reports <- err }})
	client, err := connect(t, append(c.urls("")[:2], "redis://"+addr), withDefaults(trace)...)
	must(t, err)
	defer client.Close()
	target.Store(0)
	c.run("CLIENT KILL TYPE normal", 2)
	eventually(t, "the master is reported", func() bool {
		cycle(t, client, "lock")
		return len(reports) > 0
	})
	report := <-reports
	mustFind(t, report, report, redlock.FindingSameServer)
}

func TestClientLeavesTheConnectionsOfARetiredUser(t *testing.T) {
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
		l := take(t, client, "lock")
		user.Store("green")
		c.run("ACL SETUSER blue reset")
		drop(t, l)
	}
}

func TestRenewedUserKeepsItsConnectionIfAFurtherKeyIsDenied(t *testing.T) {
	c := startServers(t, 1)
	c.run("ACL SETUSER narrow on >secret ~lock ~{lock}:fence ~{lock}:wait &* +@all")
	var logins atomic.Int32
	master := redis.NewClient(&redis.Options{Addr: c.addrs()[0], CredentialsProvider: func() (string, string) {
		logins.Add(1)
		return "narrow", "secret"
	}})
	defer master.Close()
	client := newClient(t, []redis.UniversalClient{master})
	const looks = 20
	for range looks {
		_, err := client.Status(bounded(t), "lock")
		must(t, err)
	}
	if got := logins.Load(); got >= looks {
		t.Errorf("%d logins for %d calls of Status", got, looks)
	}
}
