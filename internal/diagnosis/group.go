package diagnosis

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/dial"
	"github.com/quorumlock/quorumlock/internal/failover"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/quorum"
)

// examine performs a thorough inspection of a master. If the master belongs to a Sentinel group,
// the rest of the group is inspected concurrently.
func examine(bound context.Context, server *transport.Redis, s *Config) MasterHealth {
	single, ok := transport.Unwrap(server.Client()).(*redis.Client)
	if !ok || !failover.IsGroup(single.Options()) {
		return inspect(bound, server, s, true)
	}
	groupConfig := *s
	groupConfig.inGroup = true
	inspected := make(chan MasterHealth)
	go func() { inspected <- inspect(bound, server, &groupConfig, true) }()
	ctx, cancel := context.WithTimeout(bound, serverTimeout(server, s.Timeout))
	defer cancel()
	group := failover.GroupBehind(ctx, single.Options())
	if group == nil {
		m := <-inspected
		m.addDefect(FindingUntriedFailover, "its Sentinels and replicas were not checked; "+
			"make the client's Dialer forward the address to the Dialer returned by ParseURL")
		return m
	}
	address, views := group.Survey(ctx)
	addrs := bestView(views).Announced
	successors := make([]MasterHealth, len(addrs))
	var asking sync.WaitGroup
	for i, addr := range addrs {
		o := *single.Options()
		o.Addr = addr
		asking.Go(func() { successors[i] = inspectSuccessor(ctx, o, group.DialServer, single, groupConfig) })
	}
	asking.Wait()
	m := <-inspected
	m.checkGroup(address, views, successors)
	return m
}

// bestView returns the view with the most failover candidates, among those from Sentinels that
// reported the group's details. If no Sentinel did, it returns a view whose Quorum is 0.
func bestView(views []failover.View) failover.View {
	return slices.MaxFunc(views, func(a, b failover.View) int {
		return cmp.Or(a.Candidates-b.Candidates, a.Quorum-b.Quorum)
	})
}

// checkGroup records the Sentinels' replies and adds findings about the group. The findings all
// address one question: if the master's machine dies or is partitioned, will exactly one server
// grant locks afterward?
func (m *MasterHealth) checkGroup(address string, views []failover.View, successors []MasterHealth) {
	m.Address, m.Sentinels = address, map[string]string{}
	for _, v := range views {
		m.Sentinels[v.Sentinel] = transport.Redact(describe(v, views))
	}
	if address == "" {
		return // an existing finding already lists each Sentinel's error
	}
	m.checkSentinels(views)
	m.checkReplicas(bestView(views), successors)
}

// addDefect adds a finding even if the master already has one with this code.
func (m *MasterHealth) addDefect(code FindingCode, format string, args ...any) {
	m.Findings = append(m.Findings, Finding{code, fmt.Errorf(format, args...)})
}

// checkSentinels checks that the Sentinels can elect a new master and that the client will learn
// about it.
func (m *MasterHealth) checkSentinels(views []failover.View) {
	withMaster := filter(views, func(v failover.View) bool { return v.Err == nil })
	// Quorum is 0 if the Sentinel does not let this user read the details of the group.
	withDetails := filter(withMaster, func(v failover.View) bool { return v.Quorum > 0 })
	for _, v := range views {
		if v.Err != nil {
			m.addDefect(FindingFailover, "Sentinel %s %s; repair it, or correct the URL",
				v.Sentinel, m.Sentinels[v.Sentinel])
		} else if v.MasterDown && v.Master == m.Address && m.Reachable {
			m.addDefect(FindingFailover,
				"Sentinel %s cannot reach the master; check its network, and its auth-user and auth-pass",
				v.Sentinel)
		}
	}
	others := filter(withMaster, func(v failover.View) bool { return !sameMaster(v, withMaster[0]) })
	if others != nil {
		m.addDefect(FindingFailover, "the Sentinels report different masters, %s and %s, so two clients can hold one lock; "+
			"restore the network between them, or run SENTINEL REMOVE and SENTINEL MONITOR on the Sentinel that is wrong",
			withMaster[0].Master, others[0].Master)
	}
	// Assume that the Sentinels on the master's machine die with it, and that at least one does.
	atRisk := max(1, countOnMasterHost(bestView(views), livePeers(views)))
	short := filter(withDetails, func(v failover.View) bool {
		return liveSentinels(v, views)-atRisk < sentinelsNeeded(v)
	})
	failed := filter(withMaster, func(v failover.View) bool {
		return v.DetailsErr != nil && transport.CauseOf(v.DetailsErr) != transport.CauseNoRights
	})
	if failed != nil && len(failed) == len(withMaster) {
		m.addDefect(FindingUntriedFailover, "SENTINEL MASTER, REPLICAS or SENTINELS failed on every Sentinel, "+
			"so it is unknown whether the group can fail over (%w)", transport.RedactError(failed[0].DetailsErr))
	} else if withDetails == nil {
		m.addDefect(FindingUntriedFailover, "no Sentinel lets this user inspect its group, so it is unknown whether the group can fail over; "+
			"on each Sentinel, run ACL SETUSER <user> '+sentinel|master' '+sentinel|replicas' '+sentinel|sentinels' '+sentinel|myid'")
	} else if short != nil && len(withDetails)-len(short) <= atRisk { // quorums are per Sentinel
		m.addDefect(FindingFailover, "a failover needs %d Sentinels, but the group has only %d up, of which %d may go down with the master; "+
			"run three or more on different machines, with a quorum below the number of Sentinels, and drop those that are gone for good with SENTINEL RESET",
			sentinelsNeeded(short[0]), liveSentinels(short[0], views), atRisk)
	}
	if missing := unlisted(views); missing != nil {
		m.addDefect(FindingUntriedFailover, "the URL omits some of the group's Sentinels, and the client queries only those listed; "+
			"add &addr=%s, unless the listed address routes to every Sentinel, as a Kubernetes Service does",
			strings.Join(missing, "&addr="))
	}
}

// countOnMasterHost returns how many of addrs are on the master's machine. It returns 0 if all
// announced failover candidates share the master's host, because that host may be a gateway to
// several machines.
func countOnMasterHost(v failover.View, addrs []string) int {
	masterHost, _, _ := net.SplitHostPort(v.Master)
	onMasterHost := func(addr string) bool { return strings.HasPrefix(addr, net.JoinHostPort(masterHost, "")) }
	if len(filter(v.Announced, onMasterHost)) == len(v.Announced) {
		return 0
	}
	return len(filter(addrs, onMasterHost))
}

// livePeers returns the addresses by which the live Sentinels know each other.
func livePeers(views []failover.View) (addrs []string) {
	for _, v := range views {
		for _, p := range v.Peers {
			if !p.Down && !slices.Contains(addrs, p.Addr) {
				addrs = append(addrs, p.Addr)
			}
		}
	}
	return addrs
}

// describe summarizes v as a phrase to be printed after the Sentinel's address.
func describe(v failover.View, all []failover.View) string {
	switch {
	case v.Err != nil:
		return "reports no master: " + dial.Message(v.Err, v.Sentinel)
	case v.Quorum == 0:
		return fmt.Sprintf("reports %s; no details available", v.Master)
	}
	return fmt.Sprintf("reports %s; Sentinels up: %d of %d, needed: %d; replicas that could take over: %d",
		v.Master, liveSentinels(v, all), len(v.Peers)+1, sentinelsNeeded(v), v.Candidates)
}

// sameMaster reports whether a and b name the same master. It also compares run_ids, because one
// Sentinel may know the master by host name and another by IP address.
func sameMaster(a, b failover.View) bool {
	return a.Master == b.Master || a.MasterID != "" && a.MasterID == b.MasterID
}

// sentinelsNeeded returns the number of Sentinels required for a failover, which takes a quorum to
// start and a majority to elect a leader. The majority is of v's peers plus v's own Sentinel.
func sentinelsNeeded(v failover.View) int { return max(v.Quorum, quorum.Majority(len(v.Peers)+1)) }

// liveSentinels counts v's Sentinel and its live peers. It excludes peers that failed to give the
// client a master address, because a Sentinel is slow to notice a hung peer and never notices that
// a peer has stopped monitoring the group.
func liveSentinels(v failover.View, all []failover.View) int {
	return 1 + len(filter(v.Peers, func(p failover.Peer) bool {
		failed := func(o failover.View) bool { return o.Sentinel == p.Addr && o.Err != nil }
		return !p.Down && !slices.ContainsFunc(all, failed)
	}))
}

// unlisted returns the addresses of Sentinels missing from the URL. The URL may refer to a Sentinel
// by a different name than its peers do, so a listed Sentinel that did not report its ID could be
// any one of the peers.
func unlisted(views []failover.View) []string {
	for _, v := range views {
		var missing []string
		others := filter(views, func(o failover.View) bool { return o.Sentinel != v.Sentinel })
		for _, p := range v.Peers {
			isPeer := func(o failover.View) bool { return o.ID == p.ID || o.Sentinel == p.Addr }
			if i := slices.IndexFunc(others, isPeer); i >= 0 {
				others = slices.Delete(others, i, i+1)
			} else {
				missing = append(missing, p.Addr)
			}
		}
		unidentified := filter(others, func(o failover.View) bool { return o.ID == "" })
		if len(missing) > len(unidentified) {
			return slices.Sorted(slices.Values(missing))
		}
	}
	return nil
}

// filter returns the elements that match, or nil.
func filter[T any](all []T, matches func(T) bool) (found []T) {
	for _, element := range all {
		if matches(element) {
			found = append(found, element)
		}
	}
	return found
}
