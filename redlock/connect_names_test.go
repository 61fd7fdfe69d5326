package redlock_test

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/internal/testenv/testnet"
	"github.com/quorumlock/quorumlock/redlock"
)

// A record is one IP address of a host name, and the master that it leads to, if any.
type record struct{ ip, master string }

// serveName returns a host name with a port. Its addresses use TLS if config is not nil.
func serveName(t *testing.T, config *tls.Config, records ...record) string {
	t.Helper()
	var ips []string
	port := ""
	for _, r := range slices.Backward(records) { // 127.0.0.1 comes last, and has the fewest free ports
		testnet.NeedLoopback(t, r.ip)
		if ips = slices.Insert(ips, 0, r.ip); r.master == "" {
			continue
		}
		l, err := net.Listen("tcp", net.JoinHostPort(r.ip, cmp.Or(port, "0")))
		must(t, err)
		_, port, _ = net.SplitHostPort(l.Addr().String())
		if config != nil {
			l = tls.NewListener(l, config)
		}
		testnet.ServeOn(t, l, testnet.RelayTo(r.master))
	}
	return net.JoinHostPort(testenv.HostName(ips...), port)
}

// tlsRequiringServerName returns the configuration of a server that refuses a client which does not ask for a host name.
func tlsRequiringServerName(t *testing.T) *tls.Config {
	pair, err := tls.LoadX509KeyPair(testnet.Certificate(t))
	must(t, err)
	return &tls.Config{GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		if !strings.HasSuffix(hello.ServerName, ".test") {
			return nil, fmt.Errorf("no certificate for %q", hello.ServerName)
		}
		return &pair, nil
	}}
}

func TestConnectRefusesANameWithTheAddressesOfSeveralMasters(t *testing.T) {
	c := startServers(t, 2)
	a, b := c.addrs()[0], c.addrs()[1]
	records := []record{{"127.0.0.2", a}, {"127.0.0.3", a}, {"127.0.0.4", ""}, {"127.0.0.5", a}, {"127.0.0.6", b}}
	plain := serveName(t, nil, records...)
	_, err := connect(t, []string{"redis://" + plain})
	mustFind(t, err, redlock.ErrUnfit, redlock.FindingSeveralServers)
	mustMention(t, err, "127.0.0.6")

	encrypted := serveName(t, tlsRequiringServerName(t), records...)
	for name, o := range map[string]redis.Options{
		"go-redis":                 {Addr: plain, Network: "tcp4"},
		"own dialer":               {Addr: plain, Dialer: new(net.Dialer).DialContext},
		"TLS without a ServerName": {Addr: encrypted, TLSConfig: &tls.Config{InsecureSkipVerify: true}},
	} {
		t.Run(name, func(t *testing.T) {
			mustFind(t, second(newClient(t, list(open(t, o))).Check(bounded(t))), redlock.ErrUnfit, redlock.FindingSeveralServers)
		})
	}
}

func TestConnectAcceptsANameWhoseAddressesLeadToOneMaster(t *testing.T) {
	c := startServers(t, 2)
	c.run(becomeReplica, 1)
	master, replica := c.addrs()[0], c.addrs()[1]
	for name, records := range map[string][]record{
		"localhost on both":    {{"::1", master}, {"127.0.0.1", master}},
		"localhost on IPv4":    {{"::1", ""}, {"127.0.0.1", master}},
		"localhost on IPv6":    {{"::1", master}, {"127.0.0.2", ""}},
		"the second a replica": {{"127.0.0.2", master}, {"127.0.0.3", replica}},
	} {
		t.Run(name, func(t *testing.T) {
			client, err := connect(t, []string{"redis://" + serveName(t, nil, records...)})
			must(t, err)
			acquireExtendRelease(t, client, "lock")
			health, err := client.Check(bounded(t))
			must(t, err)
			mustEqual(t, "a warning", slices.Contains(codes(health.Masters[0].Findings), redlock.FindingUntriedAddress), false)
		})
	}
}

func TestConnectUsesTLSForAHostName(t *testing.T) {
	url := "rediss://" + serveName(t, tlsRequiringServerName(t), record{"127.0.0.1", startMasters(t, 1).addrs()[0]})
	mustFind(t, second(connect(t, []string{url})), redlock.ErrNoQuorum, redlock.FindingCertificate)
	client, err := connect(t, []string{url + "?skip_verify=true"})
	must(t, err)
	acquireExtendRelease(t, client, "lock")
}

func TestCheckWarnsIfItCannotAskEachAddressOfAName(t *testing.T) {
	master := startServers(t, 1).addrs()[0]
	addr := serveName(t, nil, record{"127.0.0.2", master}, record{"127.0.0.3", master})
	_, port, _ := net.SplitHostPort(addr)
	byNameOnly := func(ctx context.Context, network, to string) (net.Conn, error) {
		if strings.HasPrefix(to, "127.") {
			return nil, os.ErrDeadlineExceeded
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	for cause, addr := range map[string]string{"127.0.0.3": addr, "known-to-the-dialer.test": "known-to-the-dialer.test:" + port} {
		health, err := newClient(t, list(open(t, redis.Options{Addr: addr, Dialer: byNameOnly}))).Check(bounded(t))
		must(t, err)
		mustHave(t, health.Masters[0], redlock.FindingUntriedAddress)
		mustEqual(t, "a warning names "+cause, strings.Contains(fmt.Sprint(health.Masters[0].Warnings), cause), true)
	}
}

func TestCheckWarnsIfItsOwnConnectionsCannotLogIn(t *testing.T) {
	o := redis.Options{Addr: startServers(t, 1).addrs()[0], ClientName: "app", OnConnect: func(ctx context.Context, conn *redis.Conn) error {
		return conn.ClientGetName(ctx).Err() // only the connections of the pool have a name
	}}
	health, err := newClient(t, list(open(t, o))).Check(bounded(t))
	must(t, err)
	mustHave(t, health.Masters[0], redlock.FindingUntriedAddress)
}

func TestConnectFindsSeveralServersAsAUserWithoutAPassword(t *testing.T) {
	c := startServers(t, 2)
	c.run("ACL SETUSER locks on nopass ~* &* +@all")
	c.run("CONFIG SET requirepass secret")
	_, err := connect(t, []string{"redis://locks@" + startRoundRobin(t, c.addrs()...) + "?auth_empty_password=true"})
	mustFind(t, err, redlock.ErrUnfit, redlock.FindingSeveralServers)
}
