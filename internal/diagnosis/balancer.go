package diagnosis

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/dial"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// A census opens new connections in waves and asks each which server it reached. Waves are small
// because a server may allow only a few connections. A random load balancer can send an entire wave
// to the same server, so a thorough census uses several.
const (
	probesPerWave = 3
	thoroughWaves = 4
)

var errOtherResolver = errors.New("the client's dialer connected to an IP address that the host name does not resolve to on this machine")

// A census discovers the servers behind a master's address. It probes both the configured address
// and, if that contains a host name, each IP address that the name resolves to.
type census struct {
	options  *redis.Options
	timeout  MasterTimeout
	grace    time.Duration               // extra wait for unresponsive IPs after answered is closed
	answered chan struct{}               // closed once the configured address has been probed
	peer     atomic.Pointer[net.TCPAddr] // endpoint reached by dialing the host name, if any

	mu         sync.Mutex
	probes     []*probe
	ips        []string // ip:port pairs that the host name resolves to
	runIDs     []string // run_ids of the masters that replied
	incomplete error    // reason runIDs may be incomplete
}

// takeCensus opens several concurrent connections to the master's address, plus one to each IP
// address of its host name. The result is empty for Sentinel and cluster clients, and for the
// replicas of a Sentinel group.
//
// A restart or failover between two connections also yields two run_ids, but in that case the first
// server is now gone or a replica. takeCensus asks again to tell the cases apart. The extra round
// trip is needed only if more than one server was seen.
func takeCensus(ctx context.Context, server *transport.Redis, s *Config, thorough bool) *census {
	o, timeout := server.FixedAddress(), s.Timeout
	c := &census{options: o, timeout: timeout, grace: probeTimeout, answered: make(chan struct{})}
	if o == nil || s.inGroup {
		return c
	}
	waves := 1
	if thorough {
		waves, c.grace = thoroughWaves, timeout.probe()
	}
	connect := o.Dialer
	var byIP sync.WaitGroup
	if dial.HasName(o.Network, o.Addr) {
		connect = c.dialAndNotePeer
		byIP.Go(func() { c.probeIPs(ctx) })
	}
	probes, incomplete := c.probeAddress(ctx, connect, waves)
	close(c.answered)
	byIP.Wait()
	c.probes = append(c.probes, probes...)
	c.incomplete = cmp.Or(c.incomplete, incomplete)

	if c.runIDs = runIDsOf(c.probes); len(c.runIDs) > 1 {
		askAll(ctx, c.probes)
		c.runIDs = runIDsOf(c.probes)
	}
	for _, p := range c.probes {
		p.close()
	}
	return c
}

// probeAddress probes the configured address. It returns one open probe per master reached and
// closes the rest. A high-latency master gets fewer waves, to leave time for the rest of its
// inspection.
func (c *census) probeAddress(ctx context.Context, connect dial.Func, waves int) (kept []*probe, incomplete error) {
	began := time.Now()
	for range waves {
		wave := make([]*probe, probesPerWave)
		errs := make([]error, probesPerWave)
		var probing sync.WaitGroup
		for i := range wave {
			probing.Go(func() { wave[i], errs[i] = c.dialAndProbe(ctx, connect) })
		}
		probing.Wait()
		incomplete = cmp.Or(incomplete, cmp.Or(errs...))
		for _, p := range wave {
			switch {
			case p == nil:
			case p.runID == "" || slices.Contains(runIDsOf(kept), p.runID):
				p.close()
			default:
				kept = append(kept, p)
			}
		}
		if time.Since(began) > c.timeout.answer()/3 {
			break
		}
	}
	return kept, incomplete
}

// dialAndProbe probes the configured address once. The probe is nil if the dial fails.
func (c *census) dialAndProbe(ctx context.Context, connect dial.Func) (*probe, error) {
	dialing := ctx
	if timeout := c.options.DialTimeout; timeout > 0 {
		var cancel context.CancelFunc
		dialing, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	conn, err := dial.First(dialing, connect, c.options.Network, c.options.Addr)
	if err != nil {
		return nil, err
	}
	return c.probeConn(ctx, conn)
}

// probeConn asks which server conn has reached. The census dials its connections itself, because
// each probe is a new go-redis client, which would log its failed dial and never back off.
func (c *census) probeConn(ctx context.Context, conn net.Conn) (*probe, error) {
	connect, discard := dial.HandOver(conn)
	defer discard()
	p := newProbe(ctx, *c.options, connect, c.timeout)
	p.ask(ctx)
	return p, p.err
}

// add records a probe and a reason the census may be incomplete. Either may be nil.
func (c *census) add(p *probe, incomplete error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p != nil {
		c.probes = append(c.probes, p)
	}
	c.incomplete = cmp.Or(c.incomplete, incomplete)
}

// dialAndNotePeer calls the client's dialer and stores the remote address in c.peer, or nil if it
// is not a TCP address.
func (c *census) dialAndNotePeer(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := c.options.Dialer(ctx, network, addr)
	if err == nil {
		peer, _ := conn.RemoteAddr().(*net.TCPAddr)
		c.peer.Store(peer)
	}
	return conn, err
}

// probeIPs probes each IP address of the host name. Probes that dial by name would all reach the
// same address, because Go shares one result among concurrent lookups.
func (c *census) probeIPs(ctx context.Context) {
	addrs, err := c.addressesToProbe(ctx)
	c.add(nil, err)
	dialing, giveUp := context.WithCancel(ctx)
	defer giveUp()
	go func() {
		<-c.answered
		select {
		case <-time.After(c.grace):
			giveUp()
		case <-dialing.Done():
		}
	}()
	var probing sync.WaitGroup
	for _, addr := range addrs {
		probing.Go(func() {
			p, err := c.probeIP(ctx, dialing, addr)
			if err != nil {
				err = fmt.Errorf("%s: %w", addr, err)
			}
			c.add(p, err)
		})
	}
	probing.Wait()
}

// addressesToProbe resolves the host name, sets c.ips, and returns the addresses that need their
// own probe. An error, which may accompany an address, means that the client might reach addresses
// other than those found. If a custom dialer was not seen to connect to the configured TCP port,
// the result is nil, nil.
func (c *census) addressesToProbe(ctx context.Context) (addrs []string, err error) {
	o := c.options
	if hasKnownDialer(o) {
		ctx, cancel := context.WithTimeout(ctx, cmp.Or(o.DialTimeout, defaultTimeout))
		defer cancel()
		c.ips, err = dial.LookUp(ctx, o.Network, o.Addr)
		return c.ips, err
	}
	// A custom dialer may use a tunnel or its own name resolution, so pass it IP addresses only
	// after seeing it connect to one of them.
	<-c.answered
	peer := c.peer.Load()
	if _, port, _ := net.SplitHostPort(o.Addr); peer == nil || strconv.Itoa(peer.Port) != port {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout.answer()/2)
	defer cancel()
	ips, err := dial.LookUp(ctx, o.Network, o.Addr)
	reached := slices.Index(ips, peer.String())
	if reached < 0 {
		// Dial by name once more: the dialer's next lookup may return a different order.
		return []string{o.Addr}, cmp.Or(err, errOtherResolver)
	}
	c.ips = ips
	return slices.Concat(ips[:reached], ips[reached+1:]), nil
}

// probeIP probes a single IP address. It returns nil, nil if there is no server at addr. The
// dialing context limits only the connection attempt.
func (c *census) probeIP(ctx, dialing context.Context, addr string) (*probe, error) {
	conn, err := dial.First(dialing, dialerForIPs(c.options), c.options.Network, addr)
	switch {
	case hasNoServer(err):
		return nil, nil
	case errors.Is(err, context.Canceled):
		return nil, transport.TooLate(c.grace)
	case err != nil:
		return nil, err
	}
	return c.probeConn(ctx, conn)
}

// dialerForIPs returns a dialer for connecting by IP address. This is the client's own dialer,
// unless that would verify the certificate against the IP address instead of the host name.
func dialerForIPs(o *redis.Options) dial.Func {
	if o.TLSConfig == nil || o.TLSConfig.ServerName != "" || !hasKnownDialer(o) {
		return o.Dialer
	}
	config := o.TLSConfig.Clone()
	config.ServerName, _, _ = net.SplitHostPort(o.Addr)
	return dial.Dialer{Timeout: o.DialTimeout, TLS: func() *tls.Config { return config }}.Dial
}

// hasNoServer reports whether err means that nothing is listening at the address or that this
// machine does not support its IP version.
func hasNoServer(err error) bool {
	return dial.IsErrno(err, syscall.ECONNREFUSED, syscall.ENETUNREACH, syscall.EADDRNOTAVAIL, syscall.EAFNOSUPPORT)
}

// report adds a finding if the address leads to multiple servers or the census was inconclusive.
func (c *census) report(m *MasterHealth) {
	switch n := len(c.runIDs); {
	case n > 1 && len(c.ips) > 1:
		m.addFinding(FindingSeveralServers, "routes to %d or more servers at %s, so several clients can get the same lock",
			n, strings.Join(c.ips, ", "))
	case n > 1:
		m.addFinding(FindingSeveralServers,
			"routes to %d or more servers, like a load balancer, so several clients can get the same lock",
			n)
	case c.incomplete != nil && m.hasRunID(): // a missing run_id has already been reported
		m.addFinding(FindingUntriedAddress, "the server could not be identified on some new connections, so the address may route to several servers, "+
			"and the client may not follow a DNS change (%w)", c.incomplete)
	}
}
